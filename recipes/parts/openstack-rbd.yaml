# OpenStack images and volumes on Ceph RBD. roostd configures the services for it if the site configuration enables
# both OpenStack and Ceph.
include: [volumes.yaml]
component: {name: openstack-rbd, of: python3-rbd}
packages:
  - ceph-common    # cinder runs rbd
  - cinder-volume
  - python3-rados
  - python3-rbd
  - qemu-utils     # converts images in other formats to volumes
edits:
  # Cinder keeps a cloned volume until its clones are gone, and then never deletes it, which would leak its data.
  - path: /usr/lib/python3/dist-packages/cinder/volume/drivers/rbd.py
    old: |2
                  return  # the fast path was successful
              except (self.rbd.ImageHasSnapshots, self.rbd.ImageBusy):
    new: |2
                  removed = True
              except (self.rbd.ImageHasSnapshots, self.rbd.ImageBusy):
                  removed = False
  - path: /usr/lib/python3/dist-packages/cinder/volume/drivers/rbd.py
    old: |2
                  if self._try_remove_volume(client, volume.name):
                      return
    new: |2
                  removed = removed or self._try_remove_volume(client, volume.name)
  - path: /usr/lib/python3/dist-packages/cinder/volume/drivers/rbd.py
    old: |2
              self._move_volume_to_trash(client.ioctx, volume.name, delay)
    new: |2
              if not removed:
                  self._move_volume_to_trash(client.ioctx, volume.name, delay)
# The site starts this group once the control plane can fail over. roostd then runs the services as parts of its unit.
services:
  - name: openstack
    units: [openstack-control-plane.service]
    data: {path: /var/lib/openstack}
    timeouts: {start: 1m, stop: 5m}
state:
  - {path: /var/lib/openstack, mode: 0700}
units:
  define:
    openstack-control-plane.service: |
      [Unit]
      Description=OpenStack's control plane
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      ExecStart=/usr/bin/true
files:
  # Cinder inspects images with sudo although it owns them. This wrapper runs its arguments as the calling user.
  - {path: /usr/lib/roost/cinder/sudo, link: ../../../bin/env}
