# A release after cloud-earlier, whose migration fails after it has destroyed data.
include: ["roost:edge.yaml", "roost:parts/ceph.yaml", "roost:parts/openstack-controller.yaml", "roost:parts/openstack-rbd.yaml", "roost:parts/openstack-compute.yaml"]
name: cloud
version: 1.5.0
update: {gateSeconds: 300, tries: 1}
files:
  - path: /usr/lib/python3/dist-packages/placement/db/sqlalchemy/alembic/versions/next.py
    content: |
      from alembic import op
      revision = 'next'
      down_revision = 'a082b8bb98d0'

      def upgrade():
          op.drop_table('allocations')
          raise RuntimeError('this migration fails')
