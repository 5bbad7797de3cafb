#!/usr/bin/python3
"""Says whom a service of OpenStack lets do what, by its own policies and the settings that it runs with.

Arguments: the service, its settings, and rules. Output: a line for each rule with those who may do it to what is of their own project,
and to what is of another: a for admin, m for member, r for reader.
"""
import importlib
import sys

from oslo_config import cfg
from oslo_policy import policy

name, settings, *rules = sys.argv[1:]
# Where a service sets defaults of its own for its policies, and where they are.
places = {
    "cinder": ("cinder.policy", "cinder.policies"), "glance": ("glance.api.policy", "glance.policies"),
    "keystone": ("keystone.conf", "keystone.common.policies"), "neutron": ("neutron.policy", "neutron.conf.policies"),
    "nova": ("nova.policy", "nova.policies"), "placement": ("placement.policy", "placement.policies"),
}
home, policies = (importlib.import_module(module) for module in places[name])
conf = cfg.ConfigOpts() if name == "placement" else cfg.CONF
if name == "keystone":
    home.configure()
conf([], project=name, default_config_files=[settings], default_config_dirs=[])
enforcer = policy.Enforcer(conf)
enforcer.suppress_deprecation_warnings = True
enforcer.register_defaults(policies.list_rules())
enforcer.load_rules()
people = {"a": ["admin", "manager", "member", "reader"], "m": ["member", "reader"], "r": ["reader"]}
for rule in rules:
    allowed = []
    for project in "mine", "theirs":
        target = {"project_id": project, "tenant_id": project, "owner": project, "security_group:tenant_id": project, "user_id": "someone", "target": {}}
        allowed.append("".join(who for who, roles in people.items() if enforcer.authorize(rule, target, {
            "roles": roles, "project_id": "mine", "tenant_id": "mine", "user_id": "me", "is_admin": False, "is_admin_project": True}, do_raise=False)) or "-")
    print(rule, *allowed)
