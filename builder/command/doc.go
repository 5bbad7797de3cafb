// Package command implements the roost commands that build releases on the local computer: build, lock, recipe, image,
// cache and keys.
//
// A command parses its flags, calls the builder and prints the result.
package command
