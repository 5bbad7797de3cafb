# All that may differ between a VM, a volume or an image and its restored copy. The comparison also replaces the IDs that
# OpenStack assigns with placeholders, and so still compares the references to them.
- paths: [server/updated, "*/*/updated_at", ports/*/revision_number, libvirt/metadata/instance/creationTime]
  reason: They change with each start.

- paths: [server/created, server/OS-SRV-USG:launched_at, server/OS-EXT-SRV-ATTR:reservation_id, image/created_at,
          image/updated_at, "*/*/created_at", ports/*/floating/created_at, ports/*/floating/updated_at,
          volumes/*/attachments/*/attached_at, volumes/*/attachments/*/attachment_id, volumes/*/nova/attachment_id,
          volumes/*/nova/bdm_uuid]
  when: [beside, another site]
  reason: OpenStack records the creation of a new resource.

- paths: [server/tags/roost:operation=*, ports/*/description, ports/*/floating/description,
          volumes/*/metadata/roost_operation]
  when: [beside, another site]
  reason: Each operation marks what it creates, so that a failure leaves nothing, and the VM's deletion removes it.

- paths: [libvirt/disks/*/target/@dev, volumes/*/attachments/*/device, volumes/*/nova/device]
  when: [beside, another site]
  reason: Nova names the disks of a new VM itself. The guest sees only their buses and addresses, which are compared.

- paths: [volumes/0/volume_image_metadata/hw_input_bus]
  when: [beside, another site]
  reason: Nova has added it to its own copy of these properties, and a new VM can get it only from its root volume.

- paths: [server/user_id, volumes/*/user_id, libvirt/metadata/instance/owner/user]
  when: [beside, another site]
  reason: The site's own user creates the copy. Rights follow the project, and not the user.

- paths: [server/image/properties/owner_specified.*]
  when: [beside, another site]
  reason: They describe the file of the VM's first image, which the copy does not use.

- paths: [server/OS-EXT-SRV-ATTR:user_data]
  when: [beside, another site]
  reason: A new VM is a new instance for cloud-init, which would run the user data again on the restored disks.

- paths: [image/name, server/name, server/OS-EXT-SRV-ATTR:hostname, libvirt/metadata/instance/name, volumes/*/name,
          ports/*/name, ports/*/floating/port_details/name]
  when: [beside]
  reason: The copy has a new name, and the names of its parts follow that.

- paths: [ports/*/mac_address, ports/*/fixed_ips/*/ip_address, ports/*/allowed_address_pairs/*/mac_address,
          ports/*/floating/*_ip_address, ports/*/floating/port_details/mac_address, server/addresses/*/*/*addr,
          libvirt/devices/interface*/mac, libvirt/metadata/instance/ports/port*/ip/@address]
  when: [beside]
  reason: The original still has its addresses.

- paths: [server/hostId, ports/*/floating/router_id, ports/*/floating/floating_network_id, groups/*/revision_number,
          groups/*/security_group_rules/*/id, groups/*/security_group_rules/*/standard_attr_id,
          groups/*/security_group_rules/*/*ated_at]
  when: [another site]
  reason: That site has hosts, routers and networks of its own, and the security groups are new there.

- paths: [server/flavor/original_name, libvirt/metadata/instance/flavor/@name]
  when: [another site]
  reason: That site has its own catalog of flavors, so the VM gets a private one with the same settings.

- paths: [image/direct_url, image/locations/*/url, libvirt/disks/*/auth/secret/@uuid, volumes/*/service_uuid]
  when: [another site]
  reason: They have the IDs of that site's Ceph cluster and volume service.

- paths: [volumes/0/name]
  when: [another site]
  reason: A root volume that Nova has created has no name, and its copy is named for its VM.
