//go:build linux

package main

import (
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/vishvananda/netlink"
)

// dial connects to the parameter to, for at most the parameter timeout, and responds "open" or the error.
func dial(w http.ResponseWriter, r *http.Request) {
	timeout, _ := time.ParseDuration(r.FormValue("timeout"))
	conn, err := net.DialTimeout("tcp", r.FormValue("to"), timeout)
	if err != nil {
		fmt.Fprintln(w, err)
		return
	}
	conn.Close()
	fmt.Fprintln(w, "open")
}

// claim adds the parameter address to the NIC. The guest then responds to ARP requests for it.
func claim(w http.ResponseWriter, r *http.Request) {
	if err := addAddress(r.FormValue("address")); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func addAddress(text string) error {
	address, err := netlink.ParseAddr(text + "/32")
	if err != nil {
		return err
	}
	link, err := netlink.LinkByName(card)
	if err != nil {
		return err
	}
	return netlink.AddrAdd(link, address)
}
