package supplicant

import (
	"fmt"
	"path"
	"strings"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// Some switches send EAPOL frames to the NIC's own address. A bridge takes those from its port, unlike frames for the
// PAE group address. wpa_supplicant's option -b is no alternative: it then receives the latter twice, and restarts
// each authentication that has succeeded.
const groupAddressRule = `table netdev %s {
	chain eapol {
		type filter hook ingress device "%s" priority 0
		ether type 0x888e ether daddr set 01:80:c2:00:00:03
	}
}
`

// A host can correct its clock only after it has authenticated, so a wrong clock must not make it reject the server's
// certificate. The chain is still verified.
const ignoreDates = `phase1="tls_disable_time_checks=1"` + "\n"

// render returns the unit of a NIC, and the files that it reads.
func render(nic string, link *spec.Link, session string) (u component.Unit, files []component.File) {
	a := link.Auth
	credentials := "/run/credentials/" + Unit(nic) + "/"
	u = component.Unit{
		Name: Unit(nic), Description: "802.1X supplicant of " + nic,
		Head:    []string{"Before=network.target", "StartLimitIntervalSec=0"},
		Program: []string{"/" + program + " -D wired -i " + nic, "-c " + credentials + "config"},
		Lines: append(component.Confinement("DynamicUser=yes", "PrivateDevices=yes", "ProtectKernelLogs=yes",
			"RestrictNamespaces=yes", "MemoryDenyWriteExecute=yes", "CapabilityBoundingSet=CAP_NET_RAW",
			"RestrictAddressFamilies=AF_UNIX AF_INET AF_NETLINK AF_PACKET"),
			"AmbientCapabilities=CAP_NET_RAW", "SystemCallFilter=@system-service", "SystemCallErrorNumber=EPERM",
			"RuntimeDirectory="+name(nic), "RuntimeDirectoryMode=0700", "Type=exec", "Restart=always", "RestartSec=5"),
	}
	add := func(file, text string) { // an empty text overwrites an earlier secret
		files = append(files, component.File{Path: path.Join(runDir, nic, file), Mode: 0o600, Text: text})
		if text != "" {
			u.Credentials = append(u.Credentials, [2]string{file, path.Join(runDir, nic, file)})
		}
	}
	u.Reads = []string{path.Join(runDir, nic, sessionFile)}
	files = append(files, component.File{Path: u.Reads[0], Mode: 0o600, Text: session})
	config := "ctrl_interface=/run/" + name(nic) + "\nnetwork={\n" + ignoreDates + settings(a)
	for _, pem := range [][2]string{{"ca_cert", a.CA}, {"client_cert", a.Certificate}, {"private_key", a.Key}} {
		add(pem[0], pem[1])
		if pem[1] != "" {
			config += pem[0] + `="` + credentials + pem[0] + "\"\n"
		}
	}
	add("config", config+"}\n")
	if link.Master != "" {
		add("rules", fmt.Sprintf(groupAddressRule, name(nic), nic))
		u.Lines = append(u.Lines, "ExecStartPre=-+/usr/sbin/nft -f /"+path.Join(runDir, nic, "rules"),
			"ExecStopPost=-+/usr/sbin/nft delete table netdev "+name(nic))
	}
	return u, files
}

// settings returns the lines that netplan writes (src/networkd.c), except for those that name files. Users' text is in
// hexadecimal, because wpa_supplicant ends a quoted text at a # that follows a quotation mark.
func settings(a *spec.Auth) string {
	text := "key_mgmt=IEEE8021X\neap=" + strings.ToUpper(a.Method) + "\n"
	set := func(key, value string) {
		if value != "" {
			text += fmt.Sprintf("%s=%x\n", key, value)
		}
	}
	set("identity", a.Identity)
	set("anonymous_identity", a.AnonymousIdentity)
	set("private_key_passwd", a.KeyPassword)
	if a.Phase2 != "" {
		set("phase2", "auth="+strings.ToUpper(a.Phase2))
	}
	if strings.HasPrefix(a.Password, "hash:") {
		return text + "password=" + a.Password + "\n"
	}
	set("password", a.Password)
	return text
}
