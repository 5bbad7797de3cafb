# A release after cloud-earlier, with a schema that the earlier one cannot use.
include: ["roost:edge.yaml", "roost:parts/ceph.yaml", "roost:parts/openstack-controller.yaml", "roost:parts/openstack-rbd.yaml", "roost:parts/openstack-compute.yaml"]
name: cloud
version: 2.0.0
update: {gateSeconds: 600}
files:
  - path: /usr/lib/python3/dist-packages/placement/db/sqlalchemy/alembic/versions/next.py
    content: |
      from alembic import op
      revision = 'next'
      down_revision = 'a082b8bb98d0'

      def upgrade():
          op.execute('CREATE TABLE next (id INT PRIMARY KEY)')
