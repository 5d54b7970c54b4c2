"""An HTTP transport that lists objects with the pages and selectors of an API server."""

import re

import httpx2

DATE = "Sat, 26 Dec 2026 05:00:00 GMT"


class PagedApi(httpx2.BaseTransport):
    """Serves lists of objects, by plural.

    Attributes:
        sent: the plural and the objects of each response.
        on_later_page: called for each page after the first. It may return another response.
    """

    def __init__(self, objects, on_later_page=lambda: None):
        self.objects = objects
        self.on_later_page = on_later_page
        self.sent = []

    def handle_request(self, request):
        params = request.url.params
        if "continue" in params and (response := self.on_later_page()):
            return response
        namespace, plural = re.search(r"(?:/namespaces/([^/]+))?/(\w+)$", request.url.path).groups()
        fields = re.findall(r"([\w.]+)(!?=)([^,]*)", params.get("fieldSelector", ""))
        if namespace:
            fields.append(("metadata.namespace", "=", namespace))
        labels = re.findall(r"[^,(]+(?:\(.*?\))?", params.get("labelSelector", ""))
        matching = [
            obj
            for obj in self.objects.get(plural, ())
            if all(_has_field(obj, *term) for term in fields)
            and all(_has_label(obj, term) for term in labels)
        ]
        start = int(params.get("continue", 0))
        end = start + int(params.get("limit", len(matching)))
        metadata = {"continue": str(end)} if end < len(matching) else {}
        self.sent.append((plural, matching[start:end]))
        body = {"items": matching[start:end], "metadata": metadata}
        return httpx2.Response(200, json=body, headers={"Date": DATE})


def expired():
    """Return the response to a request for a page that etcd has compacted."""
    return httpx2.Response(410, json={"message": "the continue parameter is too old"})


def _has_field(obj, path, operator, expected):
    for key in path.split("."):
        obj = obj.get(key, {})
    return ((obj or "") == expected) == (operator == "=")


def _has_label(obj, term):
    labels = obj["metadata"].get("labels", {})
    if term.startswith("!"):
        return term[1:] not in labels
    key, values = re.split(r"=| in ", term)
    return labels.get(key) in values.strip("()").split(",")
