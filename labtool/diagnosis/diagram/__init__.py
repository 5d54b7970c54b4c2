"""Shows how the components of a running lab interact.

node_agent.py    runs on a node and reads its processes, sockets and logs
agent.py         starts that script and sends it requests
api.py           Kubernetes objects of any kind, as JSON
monitor.py       samples every node, once or continuously
survey.py        compares the samples with the component table
snapshot.py      the result: instances and connections
diagram_text.py  a snapshot as tables or Mermaid
diagram_svg.py   a snapshot as SVG, placed by layout.py
explain.py       one component, with the texts in explanations.yaml
logs.py          where a component logs
translations.py  the labels of `labtool explain` and the web UI
trace/           the timeline of one pod
workloads/       why one of the user's own objects does not work
"""
