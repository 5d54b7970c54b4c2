"""Practice on a real lab: something is broken, the learner repairs it, and checks judge by acting.

curriculum.py   the CKA's domains and competencies
model.py      what a scenario's file says, checked as a whole
library.py      where scenarios lie, and how one is found
stage.py        a lab's machines: scripts run on them, files kept for them
play.py         start, check, hint, solve, reset
game_state.py   what is played on a lab
judging.py      whether one check holds
proof.py        whether a scenario can be won, in each of its ways, and not without doing anything
progress.py     which ones this user has solved
exam.py         tasks drawn by the curriculum's weights, on a clock
score.py        what an exam came to
phrases.py      labtool's own sentences, in the languages of the scenarios
"""
