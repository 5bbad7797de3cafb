# The prose of the hub's OpenAPI document. The route table has everything else.
description: >-
  The API of a Roost hub. A person authenticates with a TLS client certificate for a key that the fleet lists; it may
  be self-signed. Every response is limited to the caller's groups. `x-access` is the role that an operation needs, or
  `site` for the operations of sites. The OCI distribution API is at /v2/. The reads of the role `reader` are compressed
  for a client that sends `Accept-Encoding: gzip`.

tags:
  - {name: Fleet, description: "The fleet's documents, status, audit log and metrics."}
  - {name: Sites, description: "Sites, their labels and backups, and calls to them."}
  - {name: Alarms, description: "Alarms of all sites and of the hub, and their receivers."}
  - {name: Campaigns, description: "Releases, and rollouts of releases and orders."}
  - {name: Link, description: "The operations of a site's active controller."}

parameters:
  site: {description: Name of the site.}
  campaign: {description: "ID of the campaign, or `latest`."}
  application: {description: Name of the application.}
  alarm: {description: ID of the alarm.}
  session: {description: ID of the session.}
  receiver: {description: Name of the receiver.}
  release: {description: "NAME:VERSION of the release."}
  backup: {description: "Name of the backup, or `latest`."}
  call: {description: ID of the call.}
  machine: {description: Public key of the machine.}
  root: {description: ID of the site that the machine's medium names.}
  proof: {description: "Signature of the medium's one-time key on the machine's key, in base64url."}
  model: {description: Vendor and product of the machine.}
  serial: {description: Serial number of the machine.}
  sealed: {description: "Name of the host, if the machine waits for its recovery key."}
  digest: {description: "SHA-256 of the backup, hexadecimal."}
  select: {description: "Selector of sites, such as `group=shops,region=north`."}
  host: {description: Only sites that have reported a host whose name contains all of these words.}
  after: {description: The field `next` of the previous page.}
  limit: {type: integer, description: "Maximum number of items, at most 50000. A page also ends at 8 MiB."}
  documents: {type: boolean, description: Include the admission and the last order of each site.}
  orders: {type: boolean, description: "With `false`, the documents omit the order."}
  upload: {description: "ID that the caller has chosen for the upload: at most 64 letters, digits, `-` and `_`."}
  removed: {type: boolean, description: Use the last site of this name that was removed in the last 30 days.}
  kind: {description: Only alarms of this kind.}
  title: {description: Only alarms with this title.}
  all: {type: boolean, description: Include the alarms that are shelved at the hub.}
  state: {description: Only sites in this state.}
  q: {description: "Package or Go module with an optional version, such as `openssl<3.5.4`."}
  target: {description: Service on the site's active controller., enum: [api, kubernetes, ssh]}
  refused: {description: Why the site does not accept the call.}
  code: {description: "The code of that refusal: too-many-calls if the site can take the call later."}
  instance: {description: Random ID that a controller keeps while it is active.}
  keepsOrder: {type: boolean, description: A state omits the order if the one before it has the same task.}
  size: {type: integer, description: Size of the backup in bytes.}
  offset: {type: integer, description: Position of the request body in the backup.}

operations:
  describeThisAPI: {tag: Fleet, summary: Describe this API, description: Returns this document.}
  showCharter: {tag: Fleet, summary: Show the charter, description: A client must verify it against the fleet key.}
  replaceCharter:
    tag: Fleet
    summary: Replace the charter
    description: Takes a newer charter from any caller, if the fleet key or its successor has signed it.
  showDocuments: {tag: Fleet, summary: Show the charter and the list of people, description: Both are signed.}
  replaceDocuments:
    tag: Fleet
    summary: Replace documents, or admit a site
    description: Takes a newer charter, list of people or admission. Sites get them at once.
    reads: [charter, people, admission]
  showStatus: {tag: Fleet, summary: Summarize the fleet, description: "Counts sites, alarms and releases."}
  listAuditLog: {tag: Fleet, summary: List the audit log, description: "Newest first. Records are kept for 400 days."}
  showMetrics: {tag: Fleet, summary: Show metrics, description: "Gauges of sites, alarms and campaigns."}
  listHubBackups: {tag: Fleet, summary: List the hub's own backups, description: Newest first.}
  downloadHubBackup: {tag: Fleet, summary: Download a backup of the hub, description: The fleet key opens it.}
  issueTicket: {tag: Fleet, summary: Issue a sign-in link, description: "It works once, within 5 minutes."}
  listPeople:
    tag: Fleet
    summary: List people and their sessions
    description: Sorted by name. An admin gets the people whose groups are all the admin's, and others only themselves.
  endSession:
    tag: Fleet
    summary: End a session
    description: Signs a browser out, or revokes an unused sign-in link. It must be one that the caller can list.

  listSites: {tag: Sites, summary: List sites, description: Sorted by name.}
  showSite: {tag: Sites, summary: Show a site, description: Includes its last report and its backups.}
  labelSite: {tag: Sites, summary: Change the labels of a site, description: A site has at most 32.}
  removeSite:
    tag: Sites
    summary: Remove a site
    description: Closes its link. Its record and backups stay for 30 days. Only a newer admission adds it again.
  resetRetired:
    tag: Sites
    summary: Reset the retired controllers of a site
    description: >-
      Accepts all controllers again, except those that the site's admission retires. Closes its link. The caller must be
      an admin of the charter.
  importReport: {tag: Sites, summary: Import a signed report, description: It is for a site without a link.}
  callSite:
    tag: Sites
    summary: Connect to a site
    description: >-
      A full-duplex HTTP/2 request whose bodies are the bytes of a connection to the target. It reaches the active
      controller, or else the first one with a diagnostic link. The parameter controller selects one by its host ID.
  listMachines: {tag: Sites, summary: List the machines that wait for an installation, description: Oldest first.}
  callMachine:
    tag: Sites
    summary: Connect to a waiting machine
    description: A full-duplex HTTP/2 request whose bodies are the bytes of a TLS connection to the machine.
  announceMachine:
    tag: Link
    summary: Add the caller to the waiting machines
    description: Its client certificate identifies it. The entry expires after 90 seconds.
  awaitCall:
    tag: Link
    summary: Wait for a call
    description: A full-duplex HTTP/2 request of a waiting machine, which replaces its previous idle one.
  downloadBackup: {tag: Sites, summary: Download a backup of a site, description: The site's root key opens it.}

  listAlarms: {tag: Alarms, summary: List active alarms, description: "Most severe first, then newest first."}
  acknowledgeAlarm:
    tag: Alarms
    summary: Acknowledge an alarm
    description: It applies only at the hub, until the alarm clears or its severity rises.
    reads: [note]
  shelveAlarm:
    tag: Alarms
    summary: Shelve an alarm
    description: >-
      Hides it at the hub for at most 30 days, or until it becomes critical. A critical alarm cannot be shelved. Without
      `until`, it ends the shelving.
    reads: [until, note]
  unshelveAlarm: {tag: Alarms, summary: Show a shelved alarm again, description: It applies only at the hub.}
  listReceivers: {tag: Alarms, summary: List receivers, description: URLs and secrets are omitted.}
  setReceiver: {tag: Alarms, summary: Add or replace a receiver, description: A new one gets the active alarms.}
  removeReceiver: {tag: Alarms, summary: Remove a receiver, description: Returns it.}
  testReceiver: {tag: Alarms, summary: Test a receiver, description: Fails unless it accepts a notification.}

  listReleases: {tag: Campaigns, summary: List the releases in the depot, description: "By name, newest first."}
  removeRelease: {tag: Campaigns, summary: Remove a release, description: Its packages can still be searched.}
  listApplicationPackages:
    tag: Campaigns
    summary: List the packages of applications
    description: By name, newest first. The hub removes a package 30 days after its push, unless an order names it.
  removeApplicationPackage:
    tag: Campaigns
    summary: Remove the package of an application
    description: Refused while the order of a site or of an unfinished campaign names it.
  findPackages: {tag: Campaigns, summary: Find the sites that have a package, description: Searches the SBOMs.}
  listApplications:
    tag: Sites
    summary: List the applications of the sites
    description: Counts the sites for each application and running version, from their last reports.
  listSitesOfApplication:
    tag: Sites
    summary: List the sites of an application
    description: Those with a failure come first, with its reason and the events of the pods.
  listCampaigns: {tag: Campaigns, summary: List campaigns, description: "Those that include your sites, newest first."}
  startCampaign: {tag: Campaigns, summary: Start a campaign, description: It needs either `version` or `orders`.}
  listOrders:
    tag: Campaigns
    summary: List the last orders of sites
    description: >-
      One line for each selected site, sorted by name, and a last line. A part that several orders have is sent once.
  uploadOrders:
    tag: Campaigns
    summary: Add orders to an upload
    description: >-
      Verifies them, and creates the upload if necessary. It may be repeated, and affects no site. The hub discards an
      upload when it restarts, after an hour without a request, or when the caller has 16 newer ones.
  startUpload:
    tag: Campaigns
    summary: Start a campaign for an upload
    description: Aborts the campaigns in `replaces` and starts the new one in one transaction, or changes nothing.
  showCampaign: {tag: Campaigns, summary: Show a campaign, description: Includes its progress and failures.}
  listSitesOfCampaign: {tag: Campaigns, summary: List the sites of a campaign, description: Failed sites come first.}
  pauseCampaign: {tag: Campaigns, summary: Pause a campaign, description: Sites that have begun finish.}
  resumeCampaign:
    tag: Campaigns
    summary: Resume a campaign
    description: If it has stopped or is done with failures, the response is 409 unless the request accepts them.
  abortCampaign: {tag: Campaigns, summary: Abort a campaign, description: Sites that have begun finish.}
  skipSites: {tag: Campaigns, summary: Take sites out of a campaign, description: A skipped site is no success.}
  listOperations:
    tag: Campaigns
    summary: List campaigns as operations
    description: Returns the campaigns of your groups in the form of a site's operations, the oldest first.
    parameters:
      running: {type: boolean, description: List only those that have not ended.}
      kind: {description: List only those of this kind. A hub has only `campaign`.}
      subject: {description: "List only those with this selector of sites, or with `all`."}
      limit: {type: integer, description: "The maximum number of items, from 1 to 2000. The default is 500."}
  showOperation: {tag: Campaigns, summary: Show a campaign as an operation, description: It has ended once it is done.}
  cancelOperation: {tag: Campaigns, summary: Cancel an operation, description: Aborts a campaign that has not ended.}

  report: {tag: Link, summary: Replace the site's report, description: Unknown fields are ignored.}
  sendHeartbeat: {tag: Link, summary: Send a heartbeat, description: The hub closes a link after three missed ones.}
  showLinkState: {tag: Link, summary: Show whether the site has a link, description: A controller without quorum asks.}
  followDesiredState: {tag: Link, summary: Follow the desired state, description: The site is connected while it lasts.}
  followDiagnosticCalls:
    tag: Link
    summary: Follow the calls to a controller without quorum
    description: The controller has a diagnostic link while it lasts. Its certificate admits it to no other link.
  answerDiagnosticCall: {tag: Link, summary: Answer a call on a diagnostic link, description: The site limits the call.}
  sendDiagnosticHeartbeat: {tag: Link, summary: Keep a diagnostic link, description: It is due every 20 seconds.}
  showAdmission: {tag: Link, summary: Show the admission, description: A retired controller may use only this.}
  returnDocuments: {tag: Link, summary: Send newer documents, description: A restored hub recovers them this way.}
  answerCall: {tag: Link, summary: Answer a call, description: The other half of the person's request.}
  requestDelta: {tag: Link, summary: Request a delta, description: Responds with 429 while the hub is making it.}
  beginTask: {tag: Link, summary: Ask to begin a task, description: Responds with 429 if the site must wait.}
  uploadBackup: {tag: Link, summary: Upload part of a backup, description: The last part stores it if it is valid.}
