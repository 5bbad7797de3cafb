// Package spec defines the desired state of a site and of a host: types, defaults and validation.
//
// The site's managers store these values, and each host's daemon turns them into files and running components.
// Validation covers everything that can be checked without the host. The same function runs in the CLI before a
// request is sent, on the site before a value is stored, and on the host before it is applied. Its errors name the
// field and the accepted values.
//
// The JSON of these types is the operator's file format, the wire format and the storage format. Fields are only ever
// added. The first paragraph of a field's comment is published in the configuration reference.
package spec
