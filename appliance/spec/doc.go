// Package spec is what an operator may want of a site and of a host: types, defaults and validation.
//
// The site's managers keep these values, and the daemon of a host turns them into files and running components.
// Validation checks everything that can be checked without the host. The same function runs in the command before
// anything is sent, on the site before a value is kept, and on the host before it is applied. Its errors name the field
// and say what is accepted.
//
// The JSON of these types is the site's document, the wire format and the stored format. Fields are only ever added.
package spec
