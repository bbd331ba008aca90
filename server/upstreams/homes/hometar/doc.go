// Package hometar writes the home of a stdio server as a tar stream, and extracts such a stream.
//
//	summary, err := hometar.Survey(ctx, dirs)      // reads no file
//	summary, err = hometar.Write(ctx, w, dirs)     // nothing may change the directories meanwhile
//	dirs, err = hometar.Extract(ctx, r, staging, summary.Size)
//
// A stream has the directories, regular files and symbolic links of a home, with their permissions and modification
// times. docs/format/home-archive.md describes it.
//
// # Guarantees
//
//   - No function follows a symbolic link below its directories, or opens anything but a directory or a regular file.
//   - Memory does not depend on the size of a home, or on the number of its files.
//   - Extract succeeds only for a complete and unchanged stream, and its files are then durable.
package hometar
