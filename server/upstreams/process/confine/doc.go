// Package confine starts programs in a sandbox that needs no privileges and no container runtime.
//
//	launcher := confine.NewLauncher(dir)             // in the node
//	plan, err := launcher.Plan(&policy)              // what would this machine enforce?
//	sandbox, err := launcher.Start(cmd, &policy)     // instead of cmd.Start
//	defer sandbox.Close()                            // after the process has exited
//
// Start builds a Landlock ruleset and a seccomp filter, and runs this binary again as the launcher.
// The launcher applies both and executes the program, so the process ID stays the same.
//
// # Guarantees
//
//   - The program runs only after every restriction in its [Plan] has taken effect.
//   - A policy's file and network restrictions are weakened only if it sets Optional or
//     AllowPartial. Signals are blocked if the kernel can block them. The Plan lists what is missing.
//   - No rule covers a protected path, regardless of the policy's grants, of symbolic links and of
//     concurrent updates to a Kubernetes volume.
//   - Every process has a separate Landlock domain, so it cannot trace any other process, or read
//     its memory, environment or file descriptors.
//
// Landlock rules can only grant access. To exclude a path, the ruleset grants each entry of each
// directory on the way to that path. The program can therefore not create entries directly in these
// directories, and cannot open entries that appear in them after it has started.
//
// Where the machine allows namespaces, a package also gets a private root directory. It holds only the
// granted paths, so the package can have Unix sockets, /tmp and /dev/shm without reaching the machine's.
//
// The sandbox works on Linux on amd64 and arm64. docs/guides/sandbox.md lists what it does not stop.
package confine
