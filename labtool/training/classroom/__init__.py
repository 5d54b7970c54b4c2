"""A class: identical labs for several students, behind one web server.

record.py     the class's state file, with its students and their tokens
roster.py     reads and validates student names
blueprint.py  the configuration that all labs of a class share
capacity.py   checks that the host can run the whole class
labs.py       creates, resets and deletes the labs
from_save.py  copies a save's data into a student's lab
overview.py   every student's progress
server.py     routes each link to one student's web UI, or to the trainer's page
static/       the trainer's page
"""
