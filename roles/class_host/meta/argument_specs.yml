---
argument_specs:
  main:
    short_description: Installs Docker, labtool and a bundle on a host of a class.
    options:
      class_host_bundle:
        type: str
        default: ""
        description: Path of a bundle on the controller, to load on every host. The first host creates a missing one.
      class_host_lab:
        type: dict
        default: {}
        description: Fields of lab.yaml, which select the contents of a new bundle. Paths refer to the first host.
