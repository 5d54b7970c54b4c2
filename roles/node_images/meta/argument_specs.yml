---
argument_specs:
  main:
    short_description: Imports container images on an SSH host.
    description:
    - SSH hosts receive the images as one archive. Container nodes already have them in the node
      image.
    options:
      lab:
        type: dict
        required: true
        description: The lab's configuration, set by the inventory.
      node:
        type: dict
        required: true
        description: This node's name, addresses and role, set by the inventory.
