// Package cli is the toolkit that all roost commands share: argument and flag parsing, prompts, interruption, tables,
// help, exit codes and manual pages.
//
// Promises: an invalid command line is a [UsageError] and exits with status 2 before anything is done; tables and
// error messages never pass control characters to the terminal; help fits 80 columns, except for examples; an
// interruption ends every command that [Execute] runs.
//
// The package imports no other package of Roost, so the builder, the lab and the site commands can all use it.
package cli
