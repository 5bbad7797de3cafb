image: apps.invalid/shop/till:1
probe: /state
migration: works
clusterRole: false
archive: true
reader: ServiceAccount
