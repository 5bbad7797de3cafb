# Port authentication by IEEE 802.1X, for the setting auth of a NIC. roostd runs one wpa_supplicant for each such NIC.
component: {name: 8021x, of: wpasupplicant}
packages:
  - wpasupplicant
units:
  mask: [wpa_supplicant.service]    # the instance for D-Bus
