# The prose of the OpenAPI document. Methods, paths, roles and body types come from the route table, and schema
# descriptions from Go comments. Texts are CommonMark. TestOpenAPI fails if this file and the route table disagree.

description: |
  The REST API of a Roost site. Every controller serves it on port 7443, over TLS 1.3.

  ## Authentication

  Callers authenticate with a TLS client certificate; `roost operator export` writes the files. The `x-access` field of
  an operation names the least role that may call it: `reader`, `operator` or `admin`. The values `node`, `former` and
  `enrolling` mark operations for hosts, `root` those for the site's root certificate and key, and `anyone` needs no
  certificate.

  A controller's certificate is valid for its IP addresses, the site addresses and the name
  `controller.roost.internal`. Use that name through a tunnel or NAT, as with curl's `--connect-to
  controller.roost.internal:7443:HOST:PORT`. A proxy must pass TLS through. Unlike `roost`, curl enforces the dates of
  that certificate, so it needs correct clocks.

  ## Error responses

  Errors are RFC 9457 problem documents. Branch on `status`, `kind` or `code`. The texts in `detail` and `hint` are for
  users, and can change. States have codes too, such as the `reasonCode` of an update. Treat a code that you do not
  recognize like none.

  | Status | Kind | Meaning |
  | --- | --- | --- |
  | 400 | `invalid` | The request is malformed, or its body has an unknown field. |
  | 403 | `denied` | The certificate is missing or revoked, or the role is too low. |
  | 404 | `not-found` | The object or path does not exist. |
  | 405 | `not-allowed` | The path does not have this method; see the `Allow` header. |
  | 409 | `conflict` | The current state does not allow the request. |
  | 410 | `gone` | The object was removed. |
  | 421 | `misdirected` | This controller is not the active one. Nothing was changed. |
  | 429 | `busy` | A limit is reached, or the controller restarted during the request. |
  | 500 | | An internal error; see the controller's journal. |

  After a 429, wait for `Retry-After`, and check whether a change took effect before you repeat it.

  An unknown query parameter is ignored, and reported in a `Warning` header; it is an error only if an optional body is
  omitted. Options such as `dryRun` belong in the body.

  ## Several controllers

  Any controller serves most reads, but only the active controller accepts changes. A site address follows the active
  controller. Without one, repeat a request that gets 421 at the URL in the field `controller`. If that field is
  absent, an election is running or the site has no quorum; retry later.

  Responses can have three headers of Roost's own. `Roost-Controllers` lists the URLs of all controllers and of the
  site addresses. `Roost-Retired` lists the fingerprints of controller CAs that must no longer be trusted; a client
  that ignores it, as curl does, still trusts the disk of a removed controller. `Roost-Stale` is `true` if the
  controller has no quorum and responds from its local copy of the store. Such a controller also checks access against
  that copy.

  ## Lists and watches

  A list has `items`, and the `revision` of the store at which it was read. If it also has `next`, pass that as `after`
  to get the next page (for events, as `before`). A page has 500 items, up to 2000 with `limit`, or up to 20000 with
  `max`. It ends earlier when it has 8 MiB. Lists and other reads without secrets are compressed for a client that sends
  `Accept-Encoding: gzip`, as `curl --compressed` does.

  `/v1/watch` streams changes as server-sent events. To miss nothing, list first, and then watch from the revision of
  the list, as in `/v1/watch?kinds=host,alarm&after=1234`. Without `after`, the stream starts at the current revision.

  ```text
  id: 1240
  event: alarm
  data: {"revision":1240,"kind":"alarm","id":"…","object":{…}}
  ```

  - `object` is the stored record, without the fields that are computed on read. It is absent after a deletion.
  - After a disconnect, send the last `id` in the header `Last-Event-ID`. Of the events of one transaction, only the
    last has an `id`, so some events can arrive twice.
  - The site keeps about five minutes of history. If the revision is older, the stream starts with the event `resync`,
    and you must list again.
  - Each online host has an event about every 30 seconds, when the site stores its last-seen time.
  - Ignore alarms whose `state` is `pending`: their condition has not lasted long enough. The state `standing` means
    active, and `ended` means cleared.

  ## Concurrency

  To change a configuration, get `/v1/site/config` or `/v1/hosts/HOST/config`, change the JSON, and `PUT` all of it
  back with its `revision`. If another client has changed it in between, the response is 409: get it again and repeat.
  A `PUT` without `revision` overwrites unconditionally. To preview the effect, `POST` the same body to the path with
  `/plan` appended, which needs only the role `reader`.

  A `PUT` removes the settings that it omits, except passwords, `network`, `firewall`, `diskEncryption`, `services`,
  `fencing`, `updates`, and a host's `hostname`, `devices` and assigned addresses. To reset such a section to its
  defaults, send it empty. A `PUT` also keeps an omitted setting that release 0.4 does not have: send that as `null`,
  or add the header `Roost-Settings: all`.

  If the plan has the field `removes`, the response is 409 unless the query parameter `confirmRemoval` lists its
  entries, as in `confirmRemoval=backup,ceph`. In the same way, `confirmUpdate` must have the ID from the field
  `releases`. The field `refusal` has the reason why the site would refuse the change from this caller.

  Actions such as lock, restart and update record a request and return at once. Poll or watch the host or the update
  for the result. Repeating a lock, unlock or shutdown is harmless. Only one update can run at a time.

  ## Tunnels

  A tunnel carries one TCP connection in the bodies of a request and its response, over HTTP/2. Both consist of frames:
  a type of one byte, the length of the payload in two bytes (big-endian), and the payload. Type 0 has 1 to 16384 bytes
  of data, type 1 closes the sender's direction, and type 2 acknowledges 8 data frames. Send at most 32 unacknowledged
  data frames, and keep the request open until the response ends. A response that ends without type 1 means a reset.

  The header `Roost-Tunnel-Address` has the target's address. One audit record covers ten minutes of an operator's
  connections to a target. An operator can have 100 connections, and a site 250. Browsers cannot open tunnels.

  ## Webhooks

  A receiver of the type `webhook` gets one JSON object for each message, by POST, and must respond with a 2xx status
  within 30 seconds. This message reports two alarms:

  ```json
  {
    "id": "18f2eabaf6d1a40001",
    "site": "demo",
    "time": "2026-12-20T09:01:30Z",
    "change": "raised",
    "alarm": {
      "id": "570ce691f75ec3b9",
      "kind": "host-offline",
      "severity": "major",
      "entity": "host/b81d64f0-25ce-4a97-8c3b-e9f07a1d5c26",
      "name": "worker-1",
      "title": "Host is offline",
      "text": "worker-1: no report since 2026-12-20T08:59:50Z",
      "remedy": "Check the host's power and network cable.",
      "next": "roost host list -o wide",
      "raised": "2026-12-20T09:00:00Z"
    },
    "others": [
      {
        "id": "8a374e7cbb1a5b22",
        "kind": "host-offline",
        "severity": "major",
        "entity": "host/3f2a9c1e-7b54-4d08-9e61-0c5d8a47b2f3",
        "name": "worker-0",
        "title": "Host is offline",
        "text": "worker-0: no report since 2026-12-20T08:59:50Z",
        "remedy": "Check the host's power and network cable.",
        "next": "roost host list -o wide",
        "raised": "2026-12-20T09:00:00Z"
      }
    ],
    "more": 1
  }
  ```

  | Field of a message | Meaning |
  | --- | --- |
  | `id` | Identifies the message. A message that arrives twice has the same `id`. |
  | `site`, `time` | The name of the site, and the time at which it created the message. |
  | `change` | `raised`, `worse`, `cleared`, `reminder`, `summary`, `heartbeat` or `test`, for all its alarms. |
  | `alarm` | The most severe alarm; of equally severe ones, the oldest. It is absent for `heartbeat` and `test`. |
  | `others` | Up to 19 further alarms, in the same order. It is absent if there are none. |
  | `more` | The number of alarms besides `alarm`, including those that did not fit into `others`. |

  | Field of an alarm | Meaning |
  | --- | --- |
  | `id` | Derived from `kind` and `entity`. Use it to match a `cleared` message with its `raised`. |
  | `kind`, `title` | The kind of alarm, as in `roost alarm kinds`, and its title. |
  | `severity` | `warning`, `minor`, `major` or `critical`. |
  | `entity`, `name` | The affected object, and optionally its display name. |
  | `text` | A description of the fault. It is for users, and can change. |
  | `remedy`, `next` | Optional: how to fix the fault, and a command that helps. |
  | `raised`, `cleared` | The time at which the fault began and, optionally, at which the alarm cleared. |

  With a secret, each request has the header `Roost-Signature: sha256=HEX`. `HEX` is the HMAC-SHA-256 of the body, in
  64 lower-case hexadecimal digits. Its key is the content of `--secret-file` without trailing CR and LF. Compute it
  over the bytes that you received, before you parse them, and compare in constant time.

  The site follows no redirects. It retries a failed message after 5 seconds, doubles the pause up to 10 minutes, and
  honors `Retry-After` up to an hour. Status 500 rejects the message itself, as does any 4xx status other than 401,
  404, 405, 407, 408, 410 and 429. After three rejections, the site sends the message without the texts of its alarms.
  If that is rejected too, the site drops it as soon as the receiver accepts the next one, and logs an event.

tags:
  - {name: Site, description: "The site record, the status of its controllers, and switchover."}
  - {name: Hosts, description: "Hosts from discovery to removal: approval, health, hardware, logs, lock and restart."}
  - {name: Configuration, description: "The site configuration, its revisions, and the overrides of each host."}
  - {name: Services, description: "Service groups: their placement, moves and restarts."}
  - {name: VMs, description: "Virtual machines in OpenStack's project `admin`, and the operations that change them."}
  - {name: Tunnels, description: "TCP connections to VMs, Kubernetes services, BMCs and OpenStack."}
  - {name: Updates, description: "Releases in the site's depot, and their rollout to hosts."}
  - {name: Alarms, description: "Alarms, their catalog, and the receivers that are notified of them."}
  - {name: Monitoring, description: "The event log, the audit log, operations, workloads, graphs, changes, and metrics."}
  - {name: Access, description: "Operators, console sessions, certificates, and credentials for components."}
  - {name: Backup, description: "Backup and restore of the site's store, and of VMs, volumes and images."}
  - {name: Node, description: "Operations that hosts call on their controller. Operators cannot use them."}

# Parameters by name. An operation can override the description, or define a parameter of its own.
parameters:
  topic:
    description: The topic of the poll, such as guard or services.
  host:
    description: >-
      The name or ID of the host. A MAC address, serial number or IP address also works if it is unique, as do the first
      six or more characters of the ID or key fingerprint.
  alarm:
    description: The ID of the alarm, a unique prefix of it, or the kind or custom name of the only such active alarm.
  update: {description: "The ID of the update, or `latest`."}
  revision: {type: integer, description: A revision of the configuration.}
  fingerprint: {description: "The fingerprint of the operator's public key: `sha256:` and 64 hexadecimal digits."}
  digest: {description: "The manifest digest of the release: `sha256:` and 64 hexadecimal digits."}
  signer: {description: "The ID of a release key. For a listed key, the first 12 digits are enough."}
  receiver: {description: "The name of the receiver: lowercase letters, digits and inner hyphens."}
  service: {description: The name of the service group.}
  vm: {description: The name or UUID of the VM.}
  operation: {description: The ID of the operation.}
  snapshot: {description: The name of the snapshot.}
  backup: {description: The entire ID of a backup of data.}
  asOf: {description: "Use the backups as they were at this time, in the format of RFC 3339."}
  session: {description: The ID of the session.}
  component: {description: "The name of the component, such as `kubernetes`, `ceph` or `openstack`."}
  period: {enum: [hour, day, week, month, year], description: The period that ends now. The default is `hour`.}
  reading: {description: The ID of the journal request.}
  after: {description: "The `next` value of the previous page. Omit it for the first page."}
  limit: {type: integer, description: "The maximum number of items, from 1 to 2000. The default is 500."}
  max:
    type: integer
    description: >-
      The maximum number of items, from 1 to 20000. It replaces `limit`. Release 0.4 ignores it, so send both.
  force:
    type: boolean
    description: >-
      Proceed even if the site would lose its quorum or its path through the hub, or data would become unavailable.
  confirmUpdate:
    description: >-
      The ID of the waiting update that the change releases, from `releases` in its plan. Without it, such a change gets
      the response 409.
  confirmRemoval:
    description: >-
      The entries of `removes` in the plan of the change, separated by commas. Without them, a change whose plan has
      that field gets the response 409.
  keepAudit:
    type: boolean
    description: >-
      The value `audit` of `firewall.mode` is the caller's choice. It cancels the enforcement that the alarm
      `firewall-audit` announces, and so needs `confirmRemoval`.
  compact:
    type: boolean
    description: >-
      Return each distinct change, restart and warning of the hosts once, in `effects`. The field `effects` of each
      host then has their indexes, and the new value of a long list is in `afterParts`. Release 0.4 ignores this.
  port: {type: integer, description: "The TCP port of the target, from 1 to 65535."}
  check: {type: boolean, description: "Only authorize, resolve and audit the target. The response has no body."}
  wait: {type: integer, description: "How many seconds to wait for a result, at most 60. The default is 0."}
  Last-Event-ID: {description: "The ID of the last event received. It takes precedence over `after`."}
  Roost-Backup-Key:
    description: >-
      The key of the backup, if this controller cannot decrypt it with its own key. `roost site restore` derives it from
      the site's root key.

# Operations by ID. Of a request body, the server reads the fields in "reads" (all, if that is absent) and needs those
# in "requires"; the others are marked readOnly. A dot names a field of a nested object.
operations:
  showSite:
    tag: Site
    summary: Show the site
    description: Returns the name, root certificate and controllers of the site. Only operators get `operators`.
  showStatusOfSite:
    tag: Site
    summary: Show the status of the site
    description: Returns the members of the store, the state of backups and services, and the single points of failure.
  showServicesOfSite:
    tag: Site
    summary: Show the services of the site
    description: >-
      Returns the state of each service, the hosts whose loss would stop it, the placement, and the operations in
      progress. Unlike the status of the site, any controller answers it, from the store.
  handOverSite:
    tag: Site
    summary: Switch over to another controller
    description: Makes a standby controller the active one. The site chooses it unless `host` is set.
    reads: [host, check]
  showQuorum:
    tag: Site
    summary: Show a controller's view of the quorum
    description: Returns the other members of the store and, without quorum, the challenge for one recovery request.
  recoverQuorum:
    tag: Site
    summary: Recover a lost quorum
    description: >-
      Makes the responding controller the only one. It refuses while the store, a host, a BMC or the hub shows another
      controller alive, and responds with 429 in the first 30 seconds of an outage. A signed request is spent even if it
      is refused. After the response the controller restarts; `showQuorum` returns the outcome.
    requires: [host]
  shutDownSite:
    tag: Site
    summary: Shut down the site
    description: >-
      Stops the workloads of all hosts, and then powers the hosts off in order. It needs `force`. With `dryRun`, it only
      returns the order and the blockers, or the shutdown in progress. A repeated request can bring the deadline forward.
  showChecklist:
    tag: Site
    summary: Evaluate the production checklist
    description: >-
      Judges each point from the site's records and the hosts' last reports, and names the command for each open one. It
      contacts no host, BMC or backup target. A point that could not be read is `unknown`, and so is every point while
      the site has no quorum.
  showVerification:
    tag: Site
    summary: Show the last verification
    description: Returns the progress of the last checks or drill, and the latest results of each host.
  verifySite:
    tag: Site
    summary: Verify the site
    description: >-
      Starts the checks of all hosts, or returns those in progress. With `drill`, it instead lets the watchdog reset a
      locked host, and then fences that host. Unlocking the host cancels the drill.
  describeThisAPI:
    tag: Site
    summary: Get the OpenAPI document
    description: Returns this description of the API, as the controller's release implements it.

  listHosts:
    tag: Hosts
    summary: List hosts
    description: Returns one page of hosts, including machines that wait for approval.
  showHost:
    tag: Hosts
    summary: Show a host
    description: Returns the state, software and components of a host.
  showHealthOfHost:
    tag: Hosts
    summary: Show the health of a host
    description: Returns everything that needs attention on a host, with the next step for each finding.
  showHardwareOfHost:
    tag: Hosts
    summary: Show the hardware of a host
    description: Returns the inventory that the host reported last.
  showFencingOfHost:
    tag: Hosts
    summary: Show the fencing of a host
    description: Returns the host's heartbeat paths, its lease, its fence, and the proofs that its failure would get.
  fenceHost:
    tag: Hosts
    summary: Fence a host
    description: >-
      Lets the host's guarded workloads start elsewhere. isOff confirms that a silent host is off, and is refused while
      it sends heartbeats. force revokes its lease and cycles its power, and returns before the proof.
  listLinksOfHost:
    tag: Hosts
    summary: List the network links of a host
    description: Returns each link as it is configured, as the host reported it last, and the differences.
  showHostFirewall:
    tag: Hosts
    summary: Show the firewall of a host
    description: >-
      Queries the host for its effective rules, and for the traffic that they denied. It fails with a conflict if the
      host is offline, or if its release has no firewall.
  showBMC:
    tag: Hosts
    summary: Show the BMC of a host
    description: Returns its address, the power state and the result of the last check, but never the password.
  registerBMC:
    tag: Hosts
    summary: Register the BMC of a host
    description: >-
      Logs in, checks that the BMC belongs to the host, pins its certificate and stores the password. With an empty
      object, the host first creates the user `roost` in band.
  removeBMC:
    tag: Hosts
    summary: Remove the BMC of a host
    description: Deletes the address and the password from the site. The account remains in the BMC.
  checkBMC:
    tag: Hosts
    summary: Check the BMC of a host
    description: Logs in, checks the identity and reads the sensors now. The result is in `state`.
  showSensors:
    tag: Hosts
    summary: Show the sensors of a host
    description: Returns the last reading of the sensors and of the BMC's event log. They are read every two minutes.
  switchPower:
    tag: Hosts
    summary: Switch the power of a host
    description: >-
      Responds when the BMC has confirmed the new state. `off` and `reset` cut the power at once, and have the prechecks
      of a shutdown. For a host without a BMC, `on` sends Wake-on-LAN.
    requires: [action]
  reinstallHost:
    tag: Hosts
    summary: Reinstall a host
    description: >-
      Locks the host. Once it is drained, the request resets it into one boot from the network, which erases its system
      disk. For 30 minutes a machine with its UUID and MAC address is approved in its place, unless it is a controller.
  reportBMC:
    tag: Node
    summary: Report the result of in-band access to the BMC
    description: Delivers a reading of the sensors or a new account, and waits for a request to create an account.
  approveHost:
    tag: Hosts
    summary: Approve a host
    description: >-
      Admits a discovered machine, which then installs the release on its disk. `personality` is required, except to
      readmit a host after a restore. A further controller also needs `authority`, which is signed with the site's root
      key; `roost host approve` does that.
    reads: [personality, name, fingerprint, release, disk, wipe, vote, resources, authority]
  showTheAuthorityThatAMachineAsksForAsAController:
    tag: Hosts
    summary: Show the CA request of a machine
    description: Returns the certificate request that the root key must sign before the machine can become a controller.
  lockHost:
    tag: Hosts
    summary: Lock a host
    description: >-
      Drains the workloads of a host. The host becomes `locked` when they have left, or at once with `force`. With
      `dryRun`, only the prechecks run.
    reads: [force, dryRun]
  unlockHost:
    tag: Hosts
    summary: Unlock a host
    description: Lets a host run workloads again. It also cancels a lock that is still draining.
    reads: [force, dryRun]
  moveDisksOfHost:
    tag: Hosts
    summary: Move the local disks of VMs to Ceph
    description: >-
      Locks a hypervisor, copies the local disks of its VMs to Ceph, and unlocks it unless it was locked before. Those
      VMs are down meanwhile, and an unlock cancels the copy. With `dryRun`, only the forecast and the blockers are
      returned.
    reads: [force, dryRun]
  restartHost:
    tag: Hosts
    summary: Restart a host
    description: Requests one graceful restart. The host waits for running work unless `now` is set.
    reads: [now]
  shutDownHost:
    tag: Hosts
    summary: Shut down a host
    description: Stops all services in order and powers the host off. With `dryRun`, only the prechecks run.
  readJournalOfHost:
    tag: Hosts
    summary: Read the journal of a host
    description: >-
      Streams journal entries, oldest first. With `follow`, the response stays open for new entries. The audit log
      records the request.
  readShellRecordings:
    tag: Hosts
    summary: Read the recordings of root shells
    description: >-
      Streams the input and output of the root shells on a host as journal entries, oldest first. The audit log records
      the request.
  showDiskUsage:
    tag: Hosts
    summary: Show what uses the system disk of a host
    description: >-
      The host measures its state partition, which takes at most three minutes. The result names pods, VMs, volumes and
      the parts of the platform.
  pingFromHost:
    tag: Hosts
    summary: Test a connection from a host
    description: >-
      The host resolves the target's name, looks up the route, sends four pings, and connects to the port if there is
      one. An unreachable target is no error. Loopback, link-local, multicast and metadata addresses are refused.
  capturePackets:
    tag: Hosts
    summary: Capture packets on a host
    description: >-
      Streams a pcap file or lines of text, with at most 1,600 bytes of each packet. The response begins when the
      capture has begun. The trailer `Roost-Capture-End` has the numbers of captured and dropped packets, and
      `Roost-Capture-Error` the reason why a capture was cut short.
  openShell:
    tag: Hosts
    summary: Open a root shell on a host
    description: >-
      Needs HTTP/2, and a release whose recipe includes `parts/shell.yaml`. The request and the response stay open, and
      have one JSON object per line. The first line of the request is `{"open":{}}`, whose object may have `command`,
      `terminal`, `size` and `seconds`. Further lines have `data`, the keystrokes in base64, or `size`, with `rows` and
      `columns`. The shell ends with the request. It is recorded and audited, and raises an alarm.
  forgetHost:
    tag: Hosts
    summary: Remove a host
    description: >-
      Deletes the host's record. Its certificate gives no access afterwards. Ceph blocklists its addresses, and its node
      and OSDs are removed.
  drainOrForgetHost:
    tag: Hosts
    summary: Drain or remove a host
    description: >-
      Removes a host at once, or with `drain` after its workloads, data and roles have moved to other hosts. An unlock
      cancels a drain. The site's status lists the progress. With `dryRun`, only the prechecks run.
  resetHost:
    tag: Hosts
    summary: Remove a host and erase its disks
    description: >-
      Drains and forgets a host, which then erases its disks and powers off. An unlock cancels this until the host is
      forgotten. With `dryRun`, only the prechecks run.
  changeEncryptionOfHost:
    tag: Hosts
    summary: Change the encryption of a host
    description: >-
      The request is complete when the host's `encryption.done` has its ID. A conversion begins with the host's next
      boot, and cannot be undone.
  recoverHost:
    tag: Hosts
    summary: Send a sealed host its recovery key
    description: >-
      The active controller connects to the host, verifies its recovery identity, and sends the key. A stolen disk has
      the same identity, so never automate this.
  readRecoveryKeysOfHost:
    tag: Hosts
    summary: Read the recovery keys of a host
    description: Returns the passphrases of its state partition, and records that in the audit log.
  storeRecoveryKeys:
    tag: Node
    summary: Store the calling host's recovery keys
    description: A host does this before it uses a new key, and again each hour.

  showConfigurationOfSite:
    tag: Configuration
    summary: Show the site configuration
    description: Returns the current revision, without passwords.
  configureSite:
    tag: Configuration
    summary: Replace the site configuration
    description: >-
      Stores a new revision and applies it to the hosts. Send the entire configuration: an omitted setting is unset,
      except passwords, `network`, `firewall`, `diskEncryption`, `services`, `fencing` and `updates`.
      To remove such a section, send it empty. If `revision` is set and is not the current one, the response is 409.
  planConfigurationOfSite:
    tag: Configuration
    summary: Preview a site configuration
    description: Returns the changes, restarts and warnings that the configuration would cause. It changes nothing.
  listRevisionsOfSite'sConfiguration:
    tag: Configuration
    summary: List revisions of the site configuration
    description: Returns the retained revisions, newest first.
  showEarlierConfigurationOfSite:
    tag: Configuration
    summary: Show a revision of the site configuration
    description: Returns a retained revision, without passwords.
  planReturnToConfigurationOfSite:
    tag: Configuration
    summary: Preview the restore of a revision
    description: Returns the changes, restarts and warnings that restoring the revision would cause. It changes nothing.
  returnToConfigurationOfSite:
    tag: Configuration
    summary: Restore a revision of the site configuration
    description: Stores the settings of an earlier revision as a new revision.
  showConfigurationOfHost:
    tag: Configuration
    summary: Show the configuration of a host
    description: Returns the desired configuration of a host, without passwords.
  configureHost:
    tag: Configuration
    summary: Replace the configuration of a host
    description: >-
      Send the entire configuration. Settings that differ from the site configuration become overrides of the host. If
      `revision` is set and is not the current one, the response is 409.
  planHostConfig:
    tag: Configuration
    summary: Preview the configuration of a host
    description: Returns the changes, restarts and warnings that the configuration would cause. It changes nothing.
  listHostConfigRevisions:
    tag: Configuration
    summary: List revisions of the configuration of a host
    description: Returns the retained revisions, newest first. A change of the site configuration adds none.
  showHostConfigRevision:
    tag: Configuration
    summary: Show a revision of the configuration of a host
    description: Returns a retained revision, without passwords.
  planHostConfigRestore:
    tag: Configuration
    summary: Preview the restore of a host's revision
    description: Returns the changes, restarts and warnings that restoring the revision would cause. It changes nothing.
  restoreHostConfig:
    tag: Configuration
    summary: Restore a revision of the configuration of a host
    description: >-
      Stores the host's own settings and overrides of an earlier revision as a new revision. All other settings follow
      the current site configuration.
  letHostFollowItsSite:
    tag: Configuration
    summary: Remove overrides of a host
    description: Resets the named settings of a host to the values of the site configuration.
    requires: [fields]
  planHostFollow:
    tag: Configuration
    summary: Preview the removal of overrides
    description: Returns the changes, restarts and warnings that removing the overrides would cause. It changes nothing.
    requires: [fields]

  listTheReleasesInTheSite'sDepot:
    tag: Updates
    summary: List releases
    description: >-
      Returns the releases in the site's depot, newest version first. Releases are uploaded to the OCI registry at
      `/v2/`, which this document does not describe.
  listPackagesOfRelease:
    tag: Updates
    summary: List the packages of a release
    description: >-
      Returns all packages in the SBOM of a release in this controller's depot, sorted by name. The signature of a
      release does not cover its SBOM.
  chooseReleaseForNewMachines:
    tag: Updates
    summary: Set the default release
    description: Sets the release that newly approved machines install. It does not update existing hosts.
    requires: [release]
  pruneReleases:
    tag: Updates
    summary: Delete unused releases
    description: >-
      Keeps every release that a host runs, can roll back to or is about to install, the newest of each name, and those
      uploaded within the last day.
    reads: [keep, dry]
  listReleaseKeys:
    tag: Updates
    summary: List release keys
    description: Returns the release keys of the controller's image, and those that admins have added or revoked.
  trustReleaseKey:
    tag: Updates
    summary: Trust a release key
    description: >-
      Makes the site and its hosts accept releases of a further key until its endorsement by the site's root key
      expires. It also ends a revocation of that key.
    requires: [publicKey, expires, endorsement]
  revokeReleaseKey:
    tag: Updates
    summary: Revoke a release key
    description: >-
      Makes the site and its hosts refuse releases of a key, even if their images trust it. Installed releases continue
      to run.
  listUpdates:
    tag: Updates
    summary: List updates
    description: Returns one page of the retained updates, oldest first.
  startUpdate:
    tag: Updates
    summary: Start an update
    description: >-
      Rolls a release out to the hosts. Name the release by `digest`, or by `name` and `version`. Only one update can be
      running or paused at a time. With `dryRun`, the response is the plan and nothing changes. Hosts start
      only in the site's update window, unless `now` is set.
    reads: [release.digest, release.name, release.version, release.architecture, release.components, parallelism, only,
      force, despite, changeRecipe, noWayBack, now, canary, soakSeconds, dryRun]
    requires: [release]
  showUpdate:
    tag: Updates
    summary: Show an update
    description: Returns the state of an update, and the progress, expected start and duration of each host.
  pauseUpdate:
    tag: Updates
    summary: Pause an update
    description: Keeps further hosts from starting. Hosts that have started finish.
  resumeUpdate:
    tag: Updates
    summary: Resume an update
    description: >-
      Continues a paused update. A failed host is retried if its failure was cleared, and skipped otherwise. After a
      fault, the present alarms of the canaries are accepted, and their soak begins again.
  skipUpdateWait:
    tag: Updates
    summary: Skip the window or the soak of an update
    description: Lets the update ignore the site's update window, or ends its soak. A paused update stays paused.
  continueUpdateDespiteAlarms:
    tag: Updates
    summary: Override alarms that block an update
    description: Lets the update ignore alarms of the given kinds. A paused update stays paused.
    requires: [kinds]
  abortUpdate:
    tag: Updates
    summary: Abort an update
    description: Ends an update. A host in its trial boot finishes the trial; the others keep their current release.
  undoUpdate:
    tag: Updates
    summary: Undo an update
    description: >-
      Starts an update that rolls the hosts of this one back, in reverse order. `latest` names the newest update whose
      release a host still runs. A paused update is aborted. If OpenStack's series goes back, its databases return to
      their snapshot, and the request needs `acceptLoss`. With `dryRun`, the response is the plan and nothing changes.
  showMembership:
    tag: Site
    summary: Show the site's membership in a fleet
    description: Returns the hub's permissions, the site's signed documents, and the state of the link.
  joinFleet:
    tag: Site
    summary: Join a fleet or change the hub's permissions
    description: >-
      The documents must include the charter and this site's admission. The site pins the fleet key. It refuses
      another fleet while it is in one. Through the hub, a request that sets `offline`, or drops `reach` or `people`,
      needs `force`. The request cancels a move that is on trial.
    reads: [fleet, documents, allow, heartbeatSeconds, rate, offline]
    requires: [fleet, documents]
  moveToFleet:
    tag: Site
    summary: Move to another fleet
    description: >-
      Begins a trial, and returns the present membership. The documents must include the other fleet's charter and this
      site's admission, which you must also send to that fleet's hub. The site changes its fleet once that hub has
      served it, and gives up after 10 minutes. Through the hub, a request that drops `reach` or `people` needs `force`.
    reads: [fleet, documents, allow, heartbeatSeconds, rate]
    requires: [fleet, documents]
  leaveFleet:
    tag: Site
    summary: Leave the fleet
    description: Closes the link, and removes the operators who came from the fleet. The configuration stays as it is.
  applyOrder:
    tag: Configuration
    summary: Apply an order from a file
    description: >-
      Verifies the documents as if the hub had delivered them, and applies the order at once. It is for sites without
      a link.
  showSignedReport:
    tag: Site
    summary: Get a signed report for the hub
    description: Returns the site's report with the signature of this controller. It is for sites without a link.
  showStaging:
    tag: Updates
    summary: Show staged releases
    description: Returns the progress of each host that was asked to stage a release, and does not run it yet.
  stageRelease:
    tag: Updates
    summary: Stage a release
    description: >-
      Makes hosts download and verify a release on their state partition, without installing it. A later update uses
      that copy and deletes it. Name the release by `digest`, or by `name` and `version`. With `dryRun`, the response
      lists the hosts and nothing changes.
    reads: [release.digest, release.name, release.version, only, force, changeRecipe, dryRun]
    requires: [release]
  discardStaging:
    tag: Updates
    summary: Discard staged releases
    description: Makes all hosts stop staging and delete what they have staged. Returns the state that they had.
  rollBackHost:
    tag: Updates
    summary: Roll back a host
    description: Restarts a host into the release in its other slot.
  clearFailuresOfHost:
    tag: Updates
    summary: Clear the failed releases of a host
    description: Lets a host retry a release that failed on it, or all such releases if `release` is omitted.

  listServiceGroups:
    tag: Services
    summary: List service groups
    description: Returns the built-in group `site` and the configured groups.
  showServiceGroup:
    tag: Services
    summary: Show a service group
    description: Returns the instances of a group, the reason for each placement, and its successor.
  moveServiceGroup:
    tag: Services
    summary: Move a service group
    description: Stops one instance, and starts it on another host. A group with several instances needs `host`.
  restartServiceGroup:
    tag: Services
    summary: Restart a service group
    description: Stops all instances, or the one on `host`, and starts them again.
  stopServiceGroup:
    tag: Services
    summary: Stop a service group
    description: Stops all instances and standby units.
  startServiceGroup:
    tag: Services
    summary: Start a service group
    description: Starts a stopped group.
  clearServiceGroup:
    tag: Services
    summary: Clear a service group
    description: Clears the failures of a group, and retries its failed instances.
  pauseServiceGroup:
    tag: Services
    summary: Pause a service group
    description: Suspends the checks, restarts and moves of a group.
  resumeServiceGroup:
    tag: Services
    summary: Resume a service group
    description: Resumes a paused group.
  listAlarms:
    tag: Alarms
    summary: List alarms
    description: Returns one page of alarms. By default these are the active ones that need attention.
    parameters:
      all: {type: boolean, description: "Also list pending, shelved, consequent and recently cleared alarms."}
      severity: {enum: [warning, minor, major, critical], description: List only alarms of at least this severity.}
      state:
        enum: [pending, standing, ended] # frozen: JSON values
        description: "List only pending, active (`standing`) or cleared (`ended`) alarms." # frozen: JSON values
      entity: {description: "List only alarms on this entity or its parts, such as `host/worker-0` or `ceph`."}
      prefix: {description: List only alarms whose ID begins with this text.}
      holds:
        enum: [last, host, updates, all]
        description: List only alarms whose field `holds` has this value.
  sumUpAlarmsAndListTheMostSevereFirst:
    tag: Alarms
    summary: Summarize alarms
    description: Returns counts of all alarms and one page of them, the most severe first.
    parameters:
      match:
        description: >-
          A filter such as `host:worker-0 -kind:link-slow since:2d`. The keys are `host`, `kind`, `severity`, `by`,
          `cause` and `since`. A term without a key searches the texts, and a leading minus negates a term.
      show:
        enum: [shelved, ended, all]
        description: List shelved, cleared or all active alarms instead of those that need attention.
      from: {type: integer, description: The number of alarms to skip.}
      limit: {type: integer, description: "The maximum number of alarms, from 0 to 2000. The default is 100."}
  showAlarm:
    tag: Alarms
    summary: Show an alarm
    description: Returns one alarm with its cause and consequences.
  raiseAlarm:
    tag: Alarms
    summary: Raise a custom alarm
    description: >-
      Raises an alarm, or changes the one with this name and host or entity. It stays active until it is cleared.
    requires: [name, text]
  acknowledgeAlarm:
    tag: Alarms
    summary: Acknowledge an alarm
    description: Records that the caller is handling the alarm. This lasts until the alarm escalates or is raised again.
    reads: [note]
  shelveAlarm:
    tag: Alarms
    summary: Shelve an alarm
    description: >-
      Hides an alarm for up to 30 days, or until it becomes critical. A critical alarm cannot be shelved, and a shelved
      alarm still blocks updates.
    reads: [until, note]
    requires: [until]
  unshelveAlarm:
    tag: Alarms
    summary: Unshelve an alarm
    description: Shows a shelved alarm again.
  clearAlarmThatAnOperatorRaised:
    tag: Alarms
    summary: Clear an alarm
    description: Clears an alarm that an operator raised, or one that reports a past event. Others clear by themselves.
  listKindsOfAlarm:
    tag: Alarms
    summary: List alarm kinds
    description: Returns the alarm catalog, with the site's threshold overrides applied.
  listReceivers:
    tag: Alarms
    summary: List receivers
    description: Returns all alarm receivers and their delivery status, without URLs and secrets.
  setReceiver:
    tag: Alarms
    summary: Add or replace a receiver
    description: >-
      Creates the receiver or replaces its settings. A new receiver needs `url`. If `url` is omitted and the type is
      unchanged, the stored URL and secret are kept.
    reads: [type, url, secret, authority, severity, heartbeat, user, to, from, trap, delays]
    requires: [type]
  removeReceiver:
    tag: Alarms
    summary: Remove a receiver
    description: Stops notifications to the receiver, and returns its last settings.
  testReceiver:
    tag: Alarms
    summary: Test a receiver
    description: Sends a test notification now. The request fails if the receiver does not accept it.

  listEventsAndTheAuditRecordNewestFirst:
    tag: Monitoring
    summary: List events
    description: >-
      Returns one page of the event log merged with the audit log, newest first. With a filter, a page can be empty and
      still have a `next` value.
    parameters:
      before: {description: "The `next` value of the previous page. Omit it for the first page."}
      since: {description: "List only events from this time on, in RFC 3339 format."}
      host: {description: "List only events of the host with this name or ID. It cannot be combined with `entity`."}
      entity: {description: "List only events of this entity or its parts, such as `host/worker-0` or `ceph`."}
      match:
        description: >-
          A filter such as `host:worker-0 -change:cleared since:2d`. The keys are `host`, `kind`, `severity`, `by`,
          `change` and `since`. A term without a key searches the texts, and a leading minus negates a term.
  writeToTheEventLog:
    tag: Monitoring
    summary: Log an event
    description: Adds an operator's message to the event log.
    reads: [host, entity, severity, title, text]
    requires: [text]
  inspectComponent:
    tag: Monitoring
    summary: Describe Ceph or Kubernetes
    description: >-
      Returns files for a support bundle, within 45 seconds: for `ceph` its status, health, usage and OSDs, and for
      `kubernetes` its pods and events. Pods have no annotations, commands, arguments or values of variables. The
      contents are those of the components, and may change with their versions.
  listWorkloads:
    tag: Monitoring
    summary: List VMs and pods
    description: >-
      Returns up to 3000 VMs and 3000 pods, with their migrations and alarms. The active controller queries OpenStack
      and Kubernetes for each request, but at most once a second. If one of them fails to respond within six seconds,
      the response has its last list, and `sources` has the reason.
    parameters:
      host: {description: "List only the workloads of this host, and those that migrate to or from it."}
      kind: {enum: [vm, pod], description: List only workloads of this kind.}
  listVMs:
    tag: VMs
    summary: List VMs
    description: Returns the VMs with their NICs and their operations in progress, without disks and snapshots.
  createVM:
    tag: VMs
    summary: Create a VM
    description: >-
      Checks the image, the network and the free room, and starts the creation. Like every change of a VM, it returns
      an operation; poll that until it has ended. A creation that fails, is canceled, or is interrupted by a failover
      removes its VM, disks, port and floating IP.
    requires: [name]
  showVM:
    tag: VMs
    summary: Show a VM
    description: Returns a VM with its NICs, disks and snapshots.
  deleteVM:
    tag: VMs
    summary: Delete a VM
    description: Deletes a VM with its snapshots, ports, floating IPs, and the disks that are not marked `keep`.
  startVM:
    tag: VMs
    summary: Start a VM
    description: Starts a VM that is stopped, paused or suspended.
  stopVM:
    tag: VMs
    summary: Stop a VM
    description: Asks the guest to shut down, and powers it off after a timeout.
  powerOffVM:
    tag: VMs
    summary: Power a VM off
    description: Stops it without waiting for the guest, also during a shutdown. Its host must run release 0.5 or later.
  restartVM:
    tag: VMs
    summary: Restart a VM
    description: Shuts a VM down and starts it again, or resets it.
  resizeVM:
    tag: VMs
    summary: Resize a VM
    description: Changes the CPUs or the memory, which restarts a running VM, or grows a disk.
  migrateVM:
    tag: VMs
    summary: Migrate a VM
    description: >-
      Moves a VM to another hypervisor: live if it runs, and cold if it is stopped.
  showLogOfVM:
    tag: VMs
    summary: Get the serial log of a VM
    description: Returns the end of the guest's output on its first serial port.
  showGraphsOfVM:
    tag: VMs
    summary: Get the graphs of a VM
    description: Returns the usage of CPU, memory, disks and network, as the VM's hypervisors have measured it.
  openScreenOfVM:
    tag: VMs
    summary: Open the screen of a VM
    description: >-
      Opens a WebSocket whose binary messages carry VNC (RFC 6143), as noVNC expects. It needs HTTP/1.1, is audited,
      and closes when the VM stops or migrates.
  openTunnelToVM:
    tag: Tunnels
    summary: Connect to a port of a VM
    description: >-
      Connects to a floating IP of the VM, or to its address on a physical network. An address that the guest has
      reported or leased must be in a network of the active controller. `port` is required.
  openTunnelToService:
    tag: Tunnels
    summary: Connect to a port of a Kubernetes service
    description: >-
      Connects to a ready pod that the service selects, unless that pod uses the host's network. Kubernetes must permit
      the caller `pods/portforward` in the namespace. `port` is required.
    parameters:
      namespace: {description: The namespace of the service.}
      name: {description: The name of the service.}
  openTunnelToBMC:
    tag: Tunnels
    summary: Connect to the BMC of a host
    description: Connects to the registered address. The default port is that of Redfish, or else 443.
  openTunnelToOpenStack:
    tag: Tunnels
    summary: Connect to an API of OpenStack
    description: Connects to a port of the catalog, of Horizon or of noVNC. The default is that of Keystone.
  addDiskToVM:
    tag: VMs
    summary: Add a disk to a VM
    description: Creates an empty volume in Ceph, and attaches it.
    requires: [size]
  removeDiskOfVM:
    tag: VMs
    summary: Remove a disk of a VM
    description: Detaches a disk or CD-ROM, and deletes its volume unless that is marked `keep`.
    parameters:
      disk: {description: "The name of the disk, or the UUID of its volume."}
  addNICToVM:
    tag: VMs
    summary: Add a NIC to a VM
    description: Creates a port, with a floating IP if its network is behind a router, and attaches it.
  removeNICOfVM:
    tag: VMs
    summary: Remove a NIC of a VM
    description: Detaches a port, and deletes it if Roost has created it.
    parameters:
      nic: {description: "The MAC address of the NIC, or the UUID of its port."}
  takeSnapshotOfVM:
    tag: VMs
    summary: Take a snapshot of a VM
    description: Takes a snapshot of all volumes of a VM, or of its local root disk.
  deleteSnapshotOfVM:
    tag: VMs
    summary: Delete a snapshot of a VM
    description: Deletes a snapshot. The disks of the VM do not change.
  revertVM:
    tag: VMs
    summary: Revert a VM
    description: Returns the disks of a stopped VM to a snapshot. For volumes, it must be the newest one.
  listOperations:
    tag: Monitoring
    summary: List operations of all kinds
    description: >-
      Returns the operations in progress and the recent ones that have ended, the oldest first. Repairs of volumes are
      listed only for the role `operator`.
    parameters:
      running: {type: boolean, description: List only those that have not ended.}
      kind: {description: "List only those of this kind, such as `update`."}
      subject: {description: "List only those with this subject, with or without its prefix: `vm/web` or `web`."}
      limit:
        type: integer
        description: >-
          The maximum number of items, from 1 to 2000. The default is 500. Those that have ended are left out first,
          beginning with the oldest.
  showOperation:
    tag: Monitoring
    summary: Show an operation of any kind
    description: Returns its progress or its result. Poll it until its state is `done` or `failed`.
  cancelOperation:
    tag: Monitoring
    summary: Cancel an operation of any kind
    description: >-
      Cancels an operation whose field `cancelable` is true; any other gets the response 409 with the code
      `not-cancelable`. The operation keeps running until it has cleaned up. An update is aborted. Backups, their
      verifications and restores need the role `admin`.
  listVMOperations:
    tag: VMs
    summary: List operations on VMs
    description: Returns the operations in progress, and the last 200 that have ended.
    parameters:
      vm: {description: List only the operations on the VM with this name or UUID.}
  showVMOperation:
    tag: VMs
    summary: Show an operation on a VM
    description: Returns the progress or the result of an operation.
  cancelVMOperation:
    tag: VMs
    summary: Cancel the creation of a VM
    description: Has a creation undone. The operation then fails, unless the VM was complete already.
  importVM:
    tag: VMs
    summary: Import a VM
    description: >-
      Checks the networks, the addresses and the free room, and starts the creation of a VM whose disks the client
      sends. Write their chunks, commit the import, and poll its operation. If the same operator has an identical
      import in progress, it returns that, so a client can repeat the request to resume. An import that gets no request
      for an hour fails, and is undone like any creation.
    requires: [name, cpus, memory, os, firmware, machine, nicModel, disks]
  listChunksOfImportedDisk:
    tag: VMs
    summary: List the digests of an imported disk
    description: Returns the digests of up to 256 chunks of 4 MiB, so that a client can send only those that differ.
    parameters:
      operation: {description: The ID of the import's operation.}
      disk: {description: The name of the disk in the import's request.}
      chunk: {description: "The index of the first chunk, from 0."}
  writeChunkOfImportedDisk:
    tag: VMs
    summary: Send a chunk of an imported disk
    description: >-
      Replaces a chunk, and returns its digest. The body has 4 MiB, or the rest of the disk for the last chunk. An empty
      body stands for zeros.
    parameters:
      operation: {description: The ID of the import's operation.}
      disk: {description: The name of the disk in the import's request.}
      chunk: {description: "The index of the chunk, from 0."}
  commitVMImport:
    tag: VMs
    summary: Start an imported VM
    description: Ends the transfer if the disks have the given digests. The operation then starts the VM.
    requires: [digests]
    parameters:
      operation: {description: The ID of the import's operation.}
  listRegistryImages:
    tag: Services
    summary: List container images
    description: Returns the images in the site's registry, whether pods use them, and the space that they take.
  deleteRegistryImage:
    tag: Services
    summary: Delete a container image
    description: Deletes an image with all its tags from the site's registry. It fails if a pod uses the image.
    parameters:
      image: {description: The `id` of the image.}
  listApplications:
    tag: Services
    summary: List applications
    description: Returns the versions and the state of each entry of `applications` in the site configuration.
  getApplication:
    tag: Services
    summary: Get an application
    description: Returns the versions and the state of an application, with its last failure and its snapshots.
    parameters:
      name: {description: The name of the application.}
  rollBackApplication:
    tag: Services
    summary: Roll an application back
    description: >-
      Changes the application's entry in the site configuration to the running version, if it has another one, and
      otherwise to the previous version. The entry gets the values and secrets of that version. Claims keep their data.
    parameters:
      name: {description: The name of the application.}
  retryApplication:
    tag: Services
    summary: Install an application again
    description: Installs the configured version once more, whether it has failed or runs.
    parameters:
      name: {description: The name of the application.}
  restoreApplication:
    tag: Services
    summary: Return an application's claims to snapshots
    description: >-
      Stops the application, replaces its claims by the snapshots from before an upgrade, and starts it again. All later
      writes are lost. The package that ran before that upgrade must be running.
    parameters:
      name: {description: The name of the application.}
  listVMImages:
    tag: Services
    summary: List the images of VMs
    description: Returns glance's public images, those of the project admin, and the imports that have not succeeded.
  addVMImage:
    tag: Services
    summary: Add an image for VMs
    description: >-
      Starts an import, and returns it. If an identical import or image exists, it returns that, so a client can repeat
      the request to resume. Send the file while the state is `receiving`, then poll until it is `ready` or `failed`.
  showVMImage:
    tag: Services
    summary: Show an image or an import
    description: Returns an image, or an import with its progress.
    parameters:
      image: {description: The ID or name of the image or import.}
  removeVMImage:
    tag: Services
    summary: Remove an image for VMs
    description: >-
      Deletes an image, or cancels an import and deletes its data. It fails if disks are clones of the image, or the
      configuration declares it.
    parameters:
      image: {description: The ID or name of the image or import.}
  writeVMImage:
    tag: Services
    summary: Send a part of an image's file
    description: Appends up to 16 MiB to the file of an import. The last part starts the conversion.
    parameters:
      image: {description: The ID of the import.}
      offset: {description: "The position of the part in the file, which must equal the import's `done`."}
  listVolumeRepairs:
    tag: Services
    summary: List the repairs of volumes
    description: Returns the last 50 repairs, with the end of their output.
  repairVolume:
    tag: Services
    summary: Repair a volume
    description: >-
      Has a host take a snapshot of a pod's or service group's volume, and repair its file system. Damaged files may be
      deleted. The repair fails if the volume is mounted. A repeated request returns the repair in progress, or
      replaces it if its host does not respond.
    parameters:
      pool: {description: The Ceph pool of the volume.}
      image: {description: The name of its RBD image.}
  showUsage:
    tag: Monitoring
    summary: Get the current usage
    description: >-
      Returns what each host used in its last ten seconds, the total of all hosts, and Ceph's usage with the time when
      it will be full.
  showGraphsOfHost:
    tag: Monitoring
    summary: Get the graphs of a host
    description: >-
      Returns the usage of CPU, memory, disks and network, and the temperature, with the alarms and updates of the
      period. Any controller serves them; a standby controller is up to half a minute behind.
  showGraphsOfCeph:
    tag: Monitoring
    summary: Get the graph of Ceph's capacity
    description: >-
      Returns the size of Ceph's data and its capacity, with the alarms and updates of the period, and the time when it
      will be full. A site without Ceph has no points.
  listAuditRecord:
    tag: Monitoring
    summary: List audit records
    description: Returns one page of the audit log, oldest first. It includes refused changes.
    parameters:
      since: {description: "Begin with the first record since this time, in the format of RFC 3339."}
      last: {type: integer, description: "Begin this many records before the end, from 1 to 20000."}
  watchChanges:
    tag: Monitoring
    summary: Watch changes
    description: >-
      Streams changes of stored objects as server-sent events. The event type is the kind of the object, and the event
      ID is the store revision. An event of type `resync` means that changes were lost: list the objects again. The
      events of one transaction share a revision, and only the last of them has an ID. Every host that sends heartbeats
      has an event about every 30 seconds, because its last-seen time changes. Alarms also appear in the state
      `pending`, as after every change of a configuration; ignore those.
    parameters:
      kinds:
        description: >-
          A comma-separated list of `site`, `host`, `inventory`, `alarm`, `event`, `update`, `service` and `audit`. The default is
          all of them.
      after:
        type: integer
        description: >-
          Start after this revision, such as that of a list. The default is the current revision: an existing object
          is sent when it next changes, which for a host with heartbeats is within about 30 seconds.
  readMetrics:
    tag: Monitoring
    summary: Get metrics
    description: Returns the metrics of the site in the Prometheus text format. Any controller serves them.

  listOperators:
    tag: Access
    summary: List operators
    description: >-
      Returns all operators with their roles. Read `retiresShared` before a removal, demotion or rotation: if it is
      set, that change also retires the credentials for Ceph and OpenStack that all operators of a role share.
  setOperator:
    tag: Access
    summary: Add or change an operator
    description: >-
      Adds the operator with this key, or changes the name or role of an existing one. A new operator needs `key`; the
      response then contains a certificate. The site always keeps at least one admin. The role `vm-operator` needs
      `vms`. From the time in `until`, the site refuses the operator with the code `access-ended`.
    reads: [name, role, vms, until, permanent, key, replace]
    requires: [name, role]
  removeOperator:
    tag: Access
    summary: Remove an operator
    description: >-
      Revokes the key at once, and ends its sessions and open streams. The hosts delete the operator's users in Ceph and
      OpenStack. If the response has `retiresShared`, the removal also retires the shared credentials, at once
      or after the update or rotation that is in progress.
  rotateCredentials:
    tag: Access
    summary: Rotate an operator's credentials
    description: Replaces the operator's personal users in Ceph and OpenStack, which ends the former credentials.
  getSecretsStatus:
    tag: Access
    summary: Get the state of the components' secrets
    description: Returns lost hosts with valid secrets, and the progress and plan of a rotation. It returns no secret.
  rotateSecrets:
    tag: Access
    summary: Rotate the components' secrets
    description: >-
      Starts to replace the secrets of Kubernetes, Ceph and OpenStack, which restarts each host. It cannot be canceled.
      It is refused during an update, and unless all hosts are ready.
  dismissSecretExposures:
    tag: Access
    summary: Dismiss the exposure of secrets
    description: Records that the lost hosts were not stolen, which clears the alarm `secrets-exposed`.
  renewOwnCertificate:
    tag: Access
    summary: Renew the caller's certificate
    description: Issues a new certificate for the key of the connection.
  letABrowserSignInToTheConsole:
    tag: Access
    summary: Create a sign-in ticket
    description: Returns a ticket with which one browser can sign in at `/enter/TICKET` within five minutes.
    reads: [role, device]
  listSessionsOfBrowsers:
    tag: Access
    summary: List console sessions
    description: Returns the caller's sessions. An admin gets those of all operators.
  endSession:
    tag: Access
    summary: End a console session
    description: Signs a browser out. Only an admin can end the session of another operator.
  showCertificateOfConsole:
    tag: Access
    summary: Show the console certificate
    description: Returns the certificate that was installed for the web console, without its key.
  installCertificateOfConsole:
    tag: Access
    summary: Install a console certificate
    description: Controllers present this certificate to clients that request one of its DNS names.
    reads: [chain, key]
    requires: [chain, key]
  removeCertificateOfConsole:
    tag: Access
    summary: Remove the console certificate
    description: Controllers then present only certificates of the site's own CA.
  listControllerAuthorities:
    tag: Access
    summary: List controller CAs
    description: Returns the intermediate CA of each controller, with its expiry.
  renewControllerAuthority:
    tag: Access
    summary: Renew a controller CA
    description: Stores a new certificate for a controller's CA. It must be signed with the site's root key.
    parameters:
      fingerprint: {description: "The fingerprint of the CA's public key: `sha256:` and 64 hexadecimal digits."}
    reads: [certificate]
    requires: [certificate]
  getAccessToComponent:
    tag: Access
    summary: Get credentials for a component
    description: Issues credentials for Kubernetes, Ceph or OpenStack. Their rights follow from the caller's role.

  raiseFullRatioOfCeph:
    tag: Services
    summary: Raise the full ratio of Ceph
    description: >-
      Raises Ceph's full ratio by 0.02, to at most 0.97, so that the users of a full cluster can delete data. The ratio
      returns to its previous value after an hour. A repeated request restarts the hour, and raises it no further.
  repairCeph:
    tag: Services
    summary: Repair Ceph on a host
    description: >-
      Has a host restart or recreate an OSD that is down, reset its monitor, or delete files that Ceph no longer needs.
      The host refuses a repair that could lose data. The result appears in its field `cephRepair` and in the audit
      log. A site runs one repair at a time, and a repeated request returns the one in progress.
  upgradeCeph:
    tag: Services
    summary: Start a new major version of Ceph
    description: >-
      Lets the major version of Ceph that an update has installed convert the data, which cannot be undone. It is
      refused until all hosts with monitors and managers have committed that version. The site's status lists the
      progress. A repeated request returns the upgrade in progress.
  rebuildMonitorsOfCeph:
    tag: Backup
    summary: Restore the monitors of Ceph
    description: >-
      Restores Ceph's monitors from a surviving one, or else from the OSDs, after they have lost their quorum for good.
      It is refused while they could recover by themselves, or while a host with a monitor or an OSD is offline. The
      site's status lists the progress. A repeated request returns the rebuild in progress.
  listDataBackups:
    tag: Backup
    summary: List the backups of data
    description: Reads the list from the target of `backup.data`, and fails if that is unreachable.
    parameters:
      item: {description: "List only the backups of the item with this name or UUID, with or without `KIND/`."}
      newest: {type: boolean, description: List only the newest backup of each item.}
      limit: {type: integer, description: "The maximum number of items, from 1 to 20000. The default is all."}
  listFilesOfBackup:
    tag: Backup
    summary: List a directory of a backup
    description: For a backup with the field `tree`. Each request is audited with its path.
    parameters:
      path: {description: The path of a directory or a file. The default is the root.}
      limit: {type: integer, description: "The maximum number of items, from 1 to 5000, which is the default."}
  fetchFilesOfBackup:
    tag: Backup
    summary: Fetch a file or a directory of a backup
    description: >-
      Streams a tar archive with the file or directory at its top, from a backup with the field `tree`. A complete
      response has the trailer `Roost-Content-End`, and otherwise `Roost-Content-Error` has the reason.
    parameters:
      path: {description: The path of a directory or a file. The default is the root.}
      raw: {type: boolean, description: "Send only the content of a file, without an archive."}
  readDiskOfBackup:
    tag: Backup
    summary: Read a chunk of a disk in a backup
    description: The response is empty if the chunk is all zeros.
    parameters:
      disk: {description: The name of the disk.}
      chunk: {type: integer, description: "The offset in the disk, divided by the `chunkSize` of the backup."}
  showStatusOfDataBackups:
    tag: Backup
    summary: Show the status of the backups of data
    description: Returns the last run and the last verification. Poll it to follow a job.
  setUpBackups:
    tag: Backup
    summary: Set up backups
    description: >-
      Tests a location from the active controller, and then stores the targets of the site's own backups and of those of
      data below it. It stores nothing if a permission is missing, or if the location has another site's data. Create
      a recovery kit afterwards.
  createRecoveryKit:
    tag: Backup
    summary: Create a recovery kit
    description: >-
      Returns the one file that a restore needs besides the site's root key, sealed for that key. The site records the
      request, and reports when its targets have changed since.
  backUpData:
    tag: Backup
    summary: Back up data
    description: Starts a job that saves all data that is not excluded, and deletes the expired backups.
  forgetDamagedDataBackups:
    tag: Backup
    summary: Delete damaged backups of data
    description: Starts a job that saves all data, and then deletes the backups that cannot be restored entirely.
  verifyDataBackups:
    tag: Backup
    summary: Verify backups of data
    description: Starts a job that reads and authenticates all content of one backup, or of the newest of each item.
  listDataRestores:
    tag: Backup
    summary: List the restores of data
    description: Returns the last 20 restores. Poll it to follow one.
  restoreData:
    tag: Backup
    summary: Restore data
    description: >-
      Starts a job that restores one item under a new name or in place, or all items whose data the site has lost. It
      waits for earlier restores, and interrupts a backup, which continues afterwards. A restore of all items then
      waits until the workloads run again. The job fails if `missing` lists anything.
  cancelBackupJob:
    tag: Backup
    summary: Cancel the job in progress
    description: >-
      Ends the backup, verification or restore of data that is running. Items that are complete remain. The job in the
      response has failed, but its operation runs until it has cleaned up. The job lists an item that may be left
      incomplete, such as a bucket, as missing, with the command that completes it. The last steps of an item's restore,
      such as the switch to the restored data, refuse the request with status 409.
  backUpSite:
    tag: Backup
    summary: Download a backup
    description: >-
      Creates an encrypted backup of the site's store and returns it. On a site with OpenStack, it first waits up to 30
      seconds for a new dump of OpenStack's databases; otherwise the backup contains the last one.
  planSiteRestore:
    tag: Backup
    summary: Preview a restore
    description: Returns what restoring the uploaded backup would change. It changes nothing.
  restoreSite:
    tag: Backup
    summary: Restore a backup
    description: >-
      Backs up the current store, replaces it with the uploaded backup, and restarts the control plane. It is refused
      while the controller's release is on trial.
  planOpenStackRestore:
    tag: Backup
    summary: Preview a restore of OpenStack
    description: >-
      Returns the resources of OpenStack that were created or deleted since the uploaded backup, or the reason why they
      cannot be listed. It waits up to two minutes for a dump of the current databases, and changes nothing.
  restoreOpenStack:
    tag: Backup
    summary: Restore OpenStack's databases
    description: >-
      Backs up the site, and orders the restore of OpenStack's databases from the uploaded backup. The placement in the
      site's status later has the result. It is refused during an update or another restore, and for a backup of
      another series of OpenStack.

  reportAnUnknownMachine:
    tag: Node
    summary: Request enrollment
    description: Records a machine as discovered. Repeating the request only updates its facts.
  waitForTheGrant:
    tag: Node
    summary: Wait for approval
    description: Returns the signed grant once an operator has approved the machine.
  reportTheHost'sStatusAndGetItsOrders:
    tag: Node
    summary: Send a heartbeat
    description: Reports the observed state of the host, and returns its desired state.
  askARestoredSiteToTakeThisHostBack:
    tag: Node
    summary: Request readmission
    description: Records a host that is newer than the restored backup. It has no access until an operator approves it.
  renewCertificate:
    tag: Node
    summary: Renew the host's certificate
    description: Issues a new certificate for the host's key.
    requires: [request]
  askForAPlaceAmongTheSite'sControllers:
    tag: Node
    summary: Join the store
    description: Adds a controller or witness to the store as a member, or renews its member certificate.
  fetchBackupToBeginWith:
    tag: Node
    summary: Download the initial backup
    description: Returns the backup from which a seed's new controller starts, encrypted for the host's key.
  uploadOpenStackDump:
    tag: Node
    summary: Upload a dump of OpenStack
    description: >-
      Stores the dump of OpenStack's databases that the site has requested from this host. It may have up to 256 MiB.
    parameters:
      id: {description: The ID of the request for the dump.}
  downloadOpenStackDump:
    tag: Node
    summary: Download a dump of OpenStack
    description: >-
      Returns the dump of a pending restore to the host of OpenStack's control plane. The status 410 means that the
      active controller does not have it, and that the restore must be repeated.
    parameters:
      id: {description: The ID of the restore.}
  uploadDisks:
    tag: Node
    summary: Upload disks for a backup
    description: Passes the disks that the site has ordered from this host on to the target of its backups of data.
    parameters:
      id: {description: The ID of the transfer. It can be used once.}
  downloadDisks:
    tag: Node
    summary: Download disks for a restore
    description: Returns the disks of a backup that the site has ordered this host to restore.
    parameters:
      id: {description: The ID of the transfer. It can be used once.}
  listTrialPeers:
    tag: Node
    summary: List peers for a network trial
    description: Returns the endpoints of other online hosts, against which a host verifies new network settings.
  joinComponent:
    tag: Node
    summary: Join a component
    description: Issues the credentials with which the host runs its part of a component.
  claimVMs:
    tag: Node
    summary: Claim VMs
    description: Replaces the set of VMs that the host holds, and grants a further one unless another host holds it.
  reportWhatTheHostFindsWrong:
    tag: Node
    summary: Report conditions
    description: Replaces the set of conditions of each source in the request. A host may report only on itself.
  reportWhatProgramsOnTheHostLogged:
    tag: Node
    summary: Report events
    description: Adds messages of local programs to the event log. Duplicates are ignored.
  waitForAReaderOfTheJournal:
    tag: Node
    summary: Wait for an operator's request
    description: Returns the next request of an operator for this host's journal, a diagnosis or a root shell.
  replicateGraphs:
    tag: Node
    summary: Copy the history of the graphs
    description: Returns the changed rows of this controller's history to another controller.
    parameters:
      after: {description: The cursor of the previous response. Omit it for all rows.}
  pollOrders:
    tag: Node
    summary: Wait for changed orders
    description: Reports the host's status for one topic, and waits up to 10 seconds for that topic's orders to change.
  reportSightings:
    tag: Node
    summary: Report which controllers respond
    description: A controller without quorum records the result of the host's probes, and returns what to probe.
  readUPS:
    tag: Node
    summary: Read the UPS
    description: Returns this controller's own reading of the UPS. Every controller responds, also without quorum.
  sendJournal:
    tag: Node
    summary: Respond to an operator's request
    description: Streams the output, one JSON object per line. For a root shell, the response streams its input.
