---
# Path of a bundle on the controller, to load on every host. The first host creates a missing one.
class_host_bundle: ''
# Fields of lab.yaml, which select the contents of a new bundle. Paths refer to the first host.
class_host_lab: {}
