// Package mib provides the MIB for SNMP receivers. It is separate from package notify so that the roost command can
// print it without linking the sender.
package mib

import _ "embed"

// Text is the source of the ROOST-MIB module.
//
//go:embed ROOST-MIB.txt
var Text string
