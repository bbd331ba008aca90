// Package strictyaml reads user-written YAML and JSON files. Most callers use [Rules.Unmarshal].
// This is the only package that imports the YAML library.
//
// A file is either read the way it looks or rejected with an [*Error] that has a line number and a
// hint. Scalars retain their original text, so 007 never becomes 7. [Parse] rejects invalid UTF-8,
// tags, duplicate keys, multiple documents (see [ParseAll]), and list items that run into each
// other. [Rules.Decode] also checks the file against a Go type and rejects unknown keys, keys and
// items without a value, and empty values.
//
// Decode accepts what Helm, PyYAML and yq make of a valid file if the type leaves one meaning.
// Byte order marks and any style of line ending are accepted. Errors quote keys but never the value
// of a string field, which may be a secret.
package strictyaml
