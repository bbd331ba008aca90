// Package toolschema converts command-line arguments and form answers to the JSON values that a
// JSON Schema requires, and generates example calls. Start with New and ReadArguments.
package toolschema
