# Network UPS Tools, for the setting ups. Without it nothing runs; with it, roostd runs a driver and upsd on controllers.
packages: [nut-server]
recommends: [nut-snmp]    # two thirds of the part's size; a recipe without network cards can exclude it
units:
  mask:
    # roostd writes its own units, and takes the place of upsmon.
    - nut.target
    - nut-driver.target
    - nut-driver-enumerator.path
    - nut-driver-enumerator.service
    - nut-monitor.service
    - nut-server.service
remove:
  - /usr/lib/systemd/system-shutdown/nutshutdown    # roostd has the UPS cycle its output
  - /usr/lib/tmpfiles.d/nut-*
  # The SNMP library depends on Perl, which the driver does not use. Other packages may, but none needs these files.
  - /usr/share/perl/*/Unicode/Collate/**
  - /usr/share/perl/*/unicore/TestNorm.pl
  - /usr/share/perl/**/*.pod
ports:
  - {port: 3493, unit: roost-ups-server.service, local: true}    # NUT's upsd, on controllers with the setting ups.driver
