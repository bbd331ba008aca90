package confine

import "slices"

// SecretFiles identifies the files to which the secret paths lead at one time, and the directories above them.
type SecretFiles struct{ inodes []inode }

// Equal reports whether f and other are the same files.
func (f SecretFiles) Equal(other SecretFiles) bool { return slices.Equal(f.inodes, other.inodes) }

// Exposes reports whether the program can read one of files. Rules apply to inodes, so a rename or a changed
// link can cause that. Only a new process loses the access.
func (s *Sandbox) Exposes(files SecretFiles) bool {
	for _, id := range files.inodes {
		if s.readable[id] {
			return true
		}
	}
	return false
}
