"""A class: identical labs for several students, behind one web server.

record.py       the class's state file, with its students, tokens and exams
roster.py       reads and validates student names
roster_table.py finds the names in a list or an exported table
blueprint.py    the configuration that all labs of a class share
capacity.py     checks that the host can run the whole class
course_copy.py  the class's own copy of its course
batch.py        applies one operation to several labs in parallel
labs.py         creates, resets and deletes the labs
from_save.py    copies a save's data into a student's lab
power.py        stops and starts a lab
clocks.py       gives back the time of a stop or an outage
tasks.py        starts the trainer's lesson or scenario in a lab
exams.py        gives all students one exam
scores.py       the results of such an exam, also as CSV
overview.py     every student's progress
server.py       routes each link to one student's web UI, or to the trainer's page
trainer.py      the API of the trainer's page
hosts/          spreads the labs over several hosts
static/         the trainer's page
"""
