// Package recipe decodes recipes, the YAML files that define the contents of an image.
//
// [Loader.Load] reads a recipe with everything it includes and returns one merged [Recipe]; no later stage reads YAML.
// The language is documented in language.yaml, from which [Reference] and [Schema] generate the manual page
// docs/reference/recipes.md and a JSON Schema.
//
// Promises: an invalid recipe is never partly accepted. Every error is reported with file:line:column, the problem and
// a fix. Unknown and duplicate fields are errors, so a typo is never silently ignored.
//
// # Digests
//
// [Recipe.Digest] covers the entire merged value, including source files, but not the recipe's file names or line
// numbers. [Recipe.RequirementsDigest] covers only the resolver's input (architecture, suites, archives, packages,
// pins, kernel choice and layers). A lock is bound to the second, so a new motd needs no new lock.
//
// # Rejected
//
//   - Decoding into structs with a YAML library's strict mode: it reports neither columns nor a fix, is not strict
//     inside custom types, and accepts duplicate keys in merged maps.
//   - YAML anchors and merge keys: include does the same job, and one way to reuse is enough.
//   - Templated recipes and conditions: a recipe must have one meaning. Generate recipes if you need many.
//   - Unsigned archives: a package pinned by digest is as quick to write, and safe.
//   - Building container images from steps: that is a separate tool, whose output a recipe imports with "from".
//   - CUE, Starlark and HCL: powerful languages, but the reader of a five-line recipe would have to learn one first.
package recipe
