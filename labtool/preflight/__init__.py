"""Checks that the host can run a lab, suggests fixes, and sets up a fresh host.

inspection.py        gathers facts, runs all checks and applies temporary fixes
findings.py          the result of a check
software_checks.py   the Docker daemon, the kernel and compilers
resource_checks.py   CPUs, memory, disk, inotify limits, subnets, names and the API port
host_access.py       published ports and host mounts
image_access.py      whether the images that labtool does not build can be pulled
host_setup.py        installs packages and starts Docker, for `./lab`
root_step.py         the single command for all fixes that require root
"""
