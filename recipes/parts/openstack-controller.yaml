# The OpenStack 2025.1 control plane with its database and message queue.
include: [openstack.yaml, backup.yaml]
component: {name: openstack-controller, of: nova-api}
packages:
  - cinder-api
  - cinder-scheduler
  - cinder-volume
  - glance-api
  - keystone
  - mariadb-server
  - memcached
  - neutron-api
  - neutron-rpc-server
  - nova-api
  - nova-conductor
  - nova-consoleproxy
  - nova-scheduler
  - openstack-dashboard
  - ovn-central
  - placement-api
  - python3-openstackclient
  - rabbitmq-server
remove:
  # One of them contains the build host's address.
  - /etc/cinder/cinder.conf
  - /etc/glance/glance-api.conf
  - /etc/keystone/keystone.conf
  - /etc/mysql/debian.cnf
  - /etc/neutron/neutron.conf
  - /etc/neutron/plugins/ml2/*.ini
  - /etc/nova/nova.conf
  - /etc/placement/placement.conf
  - /usr/share/openstack-dashboard/static    # a link to /var
edits:
  # On a standby controller, a service waits here for as long as the file in ROOST_HOLD exists.
  - path: /usr/lib/python3/dist-packages/oslo_db/sqlalchemy/engines.py
    old: |2
          _vet_url(url)

          _native_pre_ping = compat.native_pre_ping_event_support
    new: |2
          _vet_url(url)

          hold = os.environ.get("ROOST_HOLD", "")
          if os.path.exists(hold):
              LOG.warning("On standby until this host has the databases")
          while os.path.exists(hold):
              time.sleep(0.25)

          _native_pre_ping = compat.native_pre_ping_event_support
  # Neutron keeps the entries of its hash ring that have its own start time, and then cannot add itself. A standby may
  # have started in the same second as the API that it replaces, and there is only one process.
  - path: /usr/lib/python3/dist-packages/neutron/plugins/ml2/drivers/ovn/mech_driver/mech_driver.py
    old: |2
              ovn_hash_ring_db.remove_nodes_from_host(
                  context, self.hash_ring_group, created_at=created_at)
    new: |2
              ovn_hash_ring_db.remove_nodes_from_host(
                  context, self.hash_ring_group)
  # The installer ISOs of most distributions also have a partition table. Glance refuses them because it detects two
  # formats (glance bug 2127789).
  - path: /usr/lib/python3/dist-packages/glance/location.py
    old: |2
                  inspector = data.format
    new: |2
                  found = {str(i): i for i in data.formats or ()}
                  if self.image.disk_format == 'iso' and set(found) == {'iso', 'gpt'}:
                      inspector = found['iso']
                  else:
                      inspector = data.format
moves:
  - {from: /var/lib/openstack-dashboard/static, to: /usr/share/openstack-dashboard/static}
state:
  - {path: /var/lib/cinder, owner: cinder, mode: 0750}
  - {path: /var/lib/glance, owner: glance, mode: 0750}
  - {path: /var/lib/glance/images, owner: glance, mode: 0750}
  - {path: /var/lib/keystone, owner: keystone, mode: 0750}
  # Schemas are migrated forward only. A rollback within one series of OpenStack keeps them.
  - {path: /var/lib/mysql, owner: mysql, mode: 0750, rollback: restore}
  - {path: /var/lib/neutron, owner: neutron, mode: 0750}
  - {path: /var/lib/nova, owner: nova, mode: 0750}
  - {path: /var/lib/openstack-dashboard, owner: horizon, mode: 0750}
  # Neutron's desired state in OVN, which must stay consistent with Neutron's tables.
  - {path: /var/lib/ovn, rollback: restore}
  - {path: /var/lib/placement, owner: placement, mode: 0750}
  - {path: /var/lib/rabbitmq, owner: rabbitmq, mode: 0750}    # its home; its data does not survive a reboot
users:
  - {name: horizon}
# All services except the front end listen on sockets or on the loopback interface.
ports:
  - {port: 443, unit: openstack-front.service}                          # Horizon
  - {port: 4369, unit: openstack-queue.service, local: true}            # Erlang port mapper
  - {port: 5000, unit: openstack-front.service}                         # Keystone
  - {port: 5671, unit: openstack-relay-server.service, from: hosts}     # RabbitMQ, for hypervisors, with mutual TLS
  - {port: 5672, unit: openstack-queue.service, local: true}            # RabbitMQ
  - {port: 6079, unit: openstack-nova-novncproxy.service, local: true}  # noVNC backend
  - {port: 6080, unit: openstack-front.service}                         # noVNC, for browsers
  - {port: 6642, unit: openstack-relay-server.service, from: hosts}     # OVN, for hypervisors, with mutual TLS
  - {port: 8774, unit: openstack-front.service}                         # Nova
  - {port: 8775, unit: openstack-front.service, from: hosts}            # Nova metadata, for the metadata agent
  - {port: 8776, unit: openstack-front.service}                         # Cinder
  - {port: 8778, unit: openstack-front.service}                         # Placement
  - {port: 9292, unit: openstack-front.service}                         # Glance
  - {port: 9696, unit: openstack-front.service}                         # Neutron
  - {port: 25672, unit: openstack-queue.service, local: true}           # RabbitMQ distribution
files:
  # Workers that use less memory than the stock programs: one process each instead of two.
  - path: /usr/lib/roost/openstack/nova-workers
    mode: 0755
    content: |
      #!/usr/bin/python3
      """Runs nova-conductor and nova-scheduler in one process: what both load is in memory once."""
      import os
      import sys

      import nova.monkey_patch  # before whatever else has locks
      import nova.conf
      from nova import config, objects, service
      from nova.conductor.rpcapi import RPC_TOPIC as CONDUCTOR
      from nova.scheduler.rpcapi import RPC_TOPIC as SCHEDULER
      from oslo_log import log
      from oslo_service.service import ServiceLauncher

      config.parse_args(sys.argv)
      log.setup(nova.conf.CONF, "nova")
      objects.register_all()
      import nova.scheduler.manager  # before a standby waits, and after the settings of its periodic tasks are read
      objects.Service.enable_min_version_cache()
      launcher = ServiceLauncher(nova.conf.CONF, restart_method="mutate")
      for binary, topic in ("nova-conductor", CONDUCTOR), ("nova-scheduler", SCHEDULER):
          launcher.launch_service(service.Service.create(binary=binary, topic=topic))
      os._exit(launcher.wait() or 0)  # a move of the control plane would wait for the cleanup of the interpreter
  - path: /usr/lib/roost/openstack/neutron-maintenance
    mode: 0755
    content: |
      #!/usr/bin/python3
      """Runs neutron-ovn-maintenance-worker in the process that it starts in, not in a child that it waits for."""
      import sys

      from neutron.cmd.eventlet.server import main_ovn_maintenance_eventlet
      from oslo_service import service


      class Launcher(service.ServiceLauncher):
          def __init__(self, conf, wait_interval=None, restart_method="reload"):
              super().__init__(conf, restart_method)

          def launch_service(self, worker, workers=1):
              super().launch_service(worker)


      service.ProcessLauncher = Launcher
      sys.exit(main_ovn_maintenance_eventlet())
units:
  # roostd starts the services in order once the host has a configuration.
  disable:
    - cinder-api.service
    - cinder-scheduler.service
    - cinder-volume.service
    - glance-api.service
    - keystone.service
    - mariadb.service
    - memcached.service
    - neutron-api.service
    - neutron-rpc-server.service
    - nova-api.service
    - nova-api-metadata.service
    - nova-conductor.service
    - nova-novncproxy.service
    - nova-scheduler.service
    - nova-serialproxy.service
    - nova-spicehtml5proxy.service
    - open-iscsi.service
    - ovn-central.service
    - rabbitmq-server.service
    - rtslib-fb-targetctl.service
  # RabbitMQ starts its own epmd on the loopback interface
  mask: [blk-availability.service, epmd.service, epmd.socket, lvm2-lvmpolld.socket, lvm2-monitor.service]
gates:
  - {name: openstack-controller, kind: component}
