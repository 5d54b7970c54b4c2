"""Saves and restores entire labs, for `labtool save`, `load`, `saves` and `bundle`.

catalog.py          stores saves and their metadata
create.py           creates a save while all nodes are paused
restore.py          loads a save, replacing the current lab
checkpoint.py       records the running lab beside a save, and compares the lab with it
quick_reset.py      reverts the running lab to a checkpoint
stored_objects.py   compares and restores API objects in etcd
outdated_image.py   restores a save whose node image can no longer be built
state_directory.py  packs and unpacks the lab's state directory
imported_state.py   removes code from the state directory of an imported save
archive.py          exports and imports a save as a single file
offline_bundle.py   packages binaries, images and saves for an offline host
"""
