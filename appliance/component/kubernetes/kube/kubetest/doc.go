// Package kubetest has sample objects and a fake API server for the tests of Kubernetes and its controllers.
package kubetest
