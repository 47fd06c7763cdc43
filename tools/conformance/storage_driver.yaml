# The description of local-path-provisioner for Kubernetes' "External Storage" tests.
StorageClass:
  # Each test creates its own copy of the source's default class.
  FromExistingClassName: disk-c1
DriverInfo:
  Name: local-path
  Capabilities:
    persistence: true
    exec: true
    multipods: true
    singleNodeVolume: true
