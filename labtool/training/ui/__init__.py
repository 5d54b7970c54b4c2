"""The web UI.

server.py      the routes
site.py        the address, host name and certificate
security.py    the checks that every request passes
connections.py the limit on open connections
session.py     the state of one `labtool ui`
live.py        the latest snapshot, sampled only while a page asks for it
diagnoser.py   the latest diagnosis, and when to repeat it
cluster.py     data and actions of the Cluster view
dashboard.py   data of the Dashboard view
practice.py    data of the Practice view, and which views a task hides
courses.py     data and actions for scenarios in Killercoda's format
markdown.py    parses their Markdown
document.py    sanitizes it into the tree that the page draws
node_ports.py  relays the nodes' HTTP ports to other origins
http_heads.py  reads and writes the HTTP heads of that relay
open_port.py   the endpoint that starts such a relay
actions.py     the labtool commands that the page may run
jobs.py        runs them as child processes
shell.py       a shell on a node, which outlives its connection
terminal.py    connects a page to such a shell, over a WebSocket
static/        the page: ES modules without a build step
"""
