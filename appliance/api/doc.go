// Package api defines the types of the control plane: hosts, their hardware and software, updates, alarms, the site,
// the audit log, and the kinds of error.
//
// The JSON of these types is both the wire format and the storage format, so the store, the API and `roost -o json`
// show the same thing. In return, every stored type has a Schema, fields are only ever added, and a golden file per
// type fails the tests when a name changes. Separate wire, domain and database models were rejected, because most of
// such code only keeps the three equal.
//
// The first paragraph of the comment on a type or field is its description in the OpenAPI document (see [Sources]), so
// it uses JSON names and values.
//
// The package contains types, parsing and validation. It does no I/O and starts no goroutines.
package api
