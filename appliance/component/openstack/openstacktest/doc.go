// Package openstacktest has fake hosts, fake APIs and a sample site for the tests of OpenStack's packages.
package openstacktest
