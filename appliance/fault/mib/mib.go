// Package mib describes the notifications that SNMP receivers of alarms get. It is apart from what sends them, so that
// the roost command can print it.
package mib

import _ "embed"

// Text is the module ROOST-MIB.
//
//go:embed ROOST-MIB.txt
var Text string
