"""Runs on a hypervisor of the lab. It offers libvirt.pem and relay.pem to their services on this host.

It prints NAME accepted or NAME refused. A service that is down is an error.
"""
import re
import socket
import ssl

with open("/run/roost/openstack/libvirtd.conf") as settings:
    address = re.search(r'listen_addr = "(.*)"', settings.read())[1]

for name, port, greeting in ("libvirt", 16514, b""), ("relay", 5671, b"AMQP\0\0\x09\x01"):
    tls = ssl._create_unverified_context()
    tls.load_cert_chain(name + ".pem")
    connection = socket.create_connection((address, port), 60)
    try:
        connection = tls.wrap_socket(connection)
        if greeting:
            connection.send(greeting)
        served = bool(connection.recv(1))
    except (ssl.SSLError, ConnectionError):
        served = False
    print(name, "accepted" if served else "refused")
