# The differences between a user or a bucket and its restored copy. Any other fails the scenario.
- paths: [bucket/bucket_info/creation_time]
  reason: The gateway sets it when it creates the bucket.
- paths: [bucket/attrs/user.rgw.iam-policy]
  when: [beside]
  reason: The policy names the new bucket. The scenario compares its text.
- paths: [auth/client.backup]
  reason: The first backup creates this user, after the original was read.
