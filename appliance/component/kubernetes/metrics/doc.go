// Package metrics serves the resource metrics API of Kubernetes from the statistics of the kubelets ([Server]). It
// stores no history, and answers only the API server.
//
// Rejected: metrics-server (79 MB of each image and 66 MB of memory, for statistics that the kubelets already have).
package metrics
