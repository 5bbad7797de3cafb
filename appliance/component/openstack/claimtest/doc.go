// Package claimtest keeps the site's records of the VMs that hypervisors hold, without a store.
package claimtest
