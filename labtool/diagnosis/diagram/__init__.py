"""Shows how the components of a running lab interact.

monitor.py       samples every node, once or continuously
survey.py        compares the samples with the component table
snapshot.py      the result: instances and connections
diagram_text.py  a snapshot as tables or Mermaid
diagram_svg.py   a snapshot as SVG, placed by layout.py
explain.py       one component, with the texts in explanations.yaml
"""
