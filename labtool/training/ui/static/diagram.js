// The live diagram, which the Cluster view and the lessons show.
import { get, repeat, sleep } from "./api.js";
import { failure, fill, h, loading, passive } from "./dom.js";
import { t } from "./i18n.js";

/** Returns the canvas and an element for errors. Calls onchange(snapshot, svg) before each new image is shown. */
export function liveDiagram(signal, onchange) {
  const canvas = h("div.canvas.card", loading(t("Reading sockets on the nodes…")));
  const problem = h("div");
  let version = "";

  async function update() {
    try {
      const snapshot = await get("cluster/snapshot", { after: version }, signal);
      fill(problem);
      canvas.classList.remove("stale");
      if (!snapshot.version) return;
      version = snapshot.version;
      // Rendered and escaped by the server, as for `labtool diagram --format svg`.
      const svg = document.adoptNode(passive(new DOMParser().parseFromString(snapshot.svg, "image/svg+xml")).documentElement);
      for (const label of svg.querySelectorAll(".status")) label.textContent = t(label.textContent);
      // A large lab scrolls instead of shrinking until it is unreadable.
      svg.style.minWidth = `${svg.getAttribute("width") * 0.62}px`;
      svg.style.minHeight = `${svg.getAttribute("height") * 0.62}px`;
      onchange(snapshot, svg);
      fill(canvas, svg);
    } catch (error) {
      fill(problem, !error.offline && failure(error));
      canvas.classList.add("stale");
      await sleep(2000);
    }
  }

  repeat(update, 50, signal);
  return { canvas, problem };
}

/** The diagram beside a lesson. highlight(names) marks those components and their connections. */
export function lessonDiagram(signal) {
  let names = [];
  let image;
  const discussed = (id) => names.includes(id.split("/")[1]);

  function highlight(components) {
    names = components;
    if (!image) return;
    image.classList.toggle("focused", names.length > 0);
    for (const chip of image.querySelectorAll(".chip")) chip.classList.toggle("discussed", discussed(chip.dataset.id));
    for (const link of image.querySelectorAll("[data-from]")) link.classList.toggle("discussed", discussed(link.dataset.from) || discussed(link.dataset.to));
  }

  const { canvas, problem } = liveDiagram(signal, (_, svg) => {
    image = svg;
    svg.style.minWidth = svg.style.minHeight = ""; // a lesson shows the whole lab
    highlight(names);
  });
  return { element: h("div.column.lesson-diagram", problem, canvas), highlight };
}
