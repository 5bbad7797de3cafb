"""Runs on a controller of the lab. "copy" saves the site's credentials; "try" offers each to its service on this host.

It prints NAME accepted or NAME refused. Any other outcome, such as a service that is down, is an error.
"""
import base64
import email.utils
import hmac
import http.client
import json
import os
import pathlib
import shutil
import socket
import ssl
import subprocess
import sys

verb, address = sys.argv[1:]
os.makedirs("/var/lib/copied-secrets", 0o700, exist_ok=True)
os.chdir("/var/lib/copied-secrets")
if verb == "copy":
    for part in "kubernetes", "openstack", "openstack-compute":
        shutil.copytree("/var/lib/roost/" + part, part, dirs_exist_ok=True)


def run(command):
    return subprocess.check_output(command, shell=True, text=True).strip()


def saved(name, produce):
    if verb == "copy":
        pathlib.Path(name).write_text(produce() if callable(produce) else run(produce))
    return pathlib.Path(name).read_text()


def report(name, outcome, accepted=200, refused=401):
    assert outcome in (accepted, refused), (name, outcome)
    print(name, "accepted" if outcome == accepted else "refused", flush=True)


def context(cert=None):
    tls = ssl._create_unverified_context()
    if cert:
        tls.load_cert_chain(cert + ".crt", cert + ".key")
    return tls


def request(port, path, headers={}, cert=None, body=None):
    connection = http.client.HTTPSConnection(address, port, context=context(cert), timeout=120)
    connection.request("POST" if body else "GET", path, body, headers)
    return connection.getresponse()


def handshake(cert, port, host=address, send=b"", protocols=()):
    tls = context(cert)
    tls.set_alpn_protocols(protocols)
    connection = socket.create_connection((host, port), 60)
    try:
        connection = tls.wrap_socket(connection)
        if send:
            connection.send(send)
        served = bool(connection.recv(1))
    except (ssl.SSLError, ConnectionError):
        served = False
    report(cert, served, True, False)


def ceph():
    import rados
    users = {u["entity"]: u["key"] for u in json.loads(saved("users", "ceph auth ls -f json"))["auth_dump"]}
    users.pop("client.writer", None)  # the test has created it, so no rotation changes it
    users["mon."] = saved("monitor", "ceph-authtool -p -n mon. /run/roost/ceph/monitor.keyring")
    for user, key in users.items():
        try:
            with rados.Rados(name=user, conffile="", conf={"key": key, "keyring": "/dev/null"}):
                print("ceph/" + user, "accepted")
        except (rados.PermissionDeniedError, rados.PermissionError):
            print("ceph/" + user, "refused")
    for n, key in enumerate(json.loads(saved("s3", "radosgw-admin user info --uid site"))["keys"]):
        date = email.utils.formatdate(usegmt=True)
        signature = base64.b64encode(hmac.digest(key["secret_key"].encode(), f"GET\n\n\n{date}\n/".encode(), "sha1"))
        headers = {"Date": date, "Authorization": f"AWS {key['access_key']}:{signature.decode()}"}
        report(f"s3/{n}", request(7480, "/", headers).status, refused=403)


def kubernetes():
    for name in "roost", "kubelet", "kube-proxy", "controller-manager", "scheduler", "policy", "volumes", "front-proxy":
        cert = "kubernetes/" + name
        report(cert, request(6443, "/version", {"X-Remote-User": "someone"}, cert).status)
    report("kubernetes/to-kubelet", request(10250, "/pods", cert="kubernetes/to-kubelet").status)
    handshake("kubernetes/to-store", 2379, "127.0.0.1", protocols=["h2"])
    for ca, port in ("cluster-ca", 6443), ("node-ca", 10250):
        try:
            ssl.get_server_certificate((address, port), ca_certs=f"kubernetes/{ca}.crt")
            print("kubernetes/" + ca, "accepted")
        except ssl.SSLCertVerificationError:
            print("kubernetes/" + ca, "refused")
    keys = "/var/lib/roost/kubernetes/"
    kubectl = (f"kubectl --server https://{address}:6443 --certificate-authority {keys}cluster-ca.crt "
               f"--client-certificate {keys}roost.crt --client-key {keys}roost.key ")
    stored = kubectl + "get secret token -o jsonpath={.data.token} | base64 -d"
    status = lambda token: request(6443, "/version", {"Authorization": "Bearer " + token}).status
    report("kubernetes/token", status(saved("token", kubectl + "create token default --duration 24h")))
    report("kubernetes/stored-token", status(saved("stored-token", stored)))
    assert status(run(stored)) == 200, "the Secret has no valid token"
    version = kubectl + "get secret kept -o jsonpath={.metadata.resourceVersion}"
    assert (saved("version", version) == run(version)) == (verb == "copy"), "the Secret was not rewritten"


def openstack():
    import amqp
    secrets = {name: base64.b64decode(text).decode() for name, text in json.load(open("openstack/secrets.json")).items()}

    def log_in(user, password):
        user = {"name": user, "domain": {"id": "default"}, "password": password}
        body = json.dumps({"auth": {"identity": {"methods": ["password"], "password": {"user": user}}}})
        return request(5000, "/v3/auth/tokens", {"Content-Type": "application/json"}, body=body)

    for user in saved("logins", "mariadb -Ne 'SELECT name FROM keystone.local_user'").split():
        derived = hmac.new(secrets["credential-keys/0"].encode(), b"password of keystone user " + user.encode(), "sha256")
        if user != "visitor":
            report("keystone/" + user, log_in(user, secrets.get("user." + user, derived.hexdigest())).status, 201)
    # This user keeps its password, so only the Fernet keys can end its token.
    token = saved("fernet", lambda: log_in("visitor", "visitor").headers["X-Subject-Token"])
    report("keystone/token", request(5000, "/v3/auth/projects", {"X-Auth-Token": token}).status)
    try:
        with amqp.Connection("127.0.0.1", "openstack", secrets["queue"]):
            print("rabbitmq/password accepted")
    except amqp.AccessRefused:
        print("rabbitmq/password refused")
    ping = subprocess.check_output(
        ["erl", "-noshell", "-sname", "try@localhost", "-setcookie", secrets["cookie"], "-eval",
         "io:put_chars(atom_to_list(net_adm:ping(rabbit@localhost))), halt()."], text=True, env={**os.environ, "HOME": "."})
    report("rabbitmq/cookie", ping[-4:], "pong", "pang")
    missing = "00000000-0000-4000-8000-000000000000"
    headers = {"X-Instance-ID": missing, "X-Tenant-ID": "none", "X-Forwarded-For": address,
               "X-Instance-ID-Signature": hmac.new(secrets["metadata"].encode(), missing.encode(), "sha256").hexdigest()}
    report("nova/metadata", request(8775, "/latest/meta-data/", headers).status, 404, 403)
    if os.path.exists("openstack-compute/relay.crt"):
        handshake("openstack-compute/relay", 5671, send=b"AMQP\0\0\x09\x01")
        handshake("openstack-compute/libvirt", 16514)


ceph()
if os.path.exists("kubernetes/roost.crt"):
    kubernetes()
if os.path.exists("openstack/secrets.json"):
    openstack()
