package server

import "roost/images"

// certificateRequest is a request to renew a certificate.
type certificateRequest struct {
	Request string `json:"request"` // certificate signing request, PEM
}

// certificate is a renewed certificate.
type certificate struct {
	Certificate string `json:"certificate"` // certificate chain, PEM, leaf first
}

// releaseRequest is a request that names a release.
type releaseRequest struct {
	Release images.Digest `json:"release"` // manifest digest of the release
}
