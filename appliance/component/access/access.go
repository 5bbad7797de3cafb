// Package access converts the credentials that a site issues to an operator into the files that the standard clients of
// Ceph, Kubernetes and OpenStack read.
//
// It runs on the operator's computer. So it does not import the components, which need Linux; they import it.
package access

// Names in the credentials of a site.
// frozen: the command and the site may have different releases
const (
	CephFSID    = "fsid"             // cluster ID
	S3Endpoint  = "objects.endpoint" // URL
	S3AccessKey = "objects.access"
	S3SecretKey = "objects.secret"
	// CephUserSuffix follows the names of the users of workloads once their keys were rotated.
	CephUserSuffix = "user-suffix"

	KubernetesCA       = "cluster-ca"
	KubernetesOperator = "operator" // the operator's certificate

	KeystoneUser = "user." // followed by the name of the user whose password it is
)

// KeystonePort is the TCP port of OpenStack's identity API.
const KeystonePort = 5000
