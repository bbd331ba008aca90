// Package process runs child processes that must never outlive their parent.
//
//	runner := process.NewRunner(process.Config{Reaper: []string{self, "reap-children"}})
//	go runner.Run(ctx) // the owner must wait for Run to return
//	reservation, err := runner.Reserve(tenant)
//	child, err := runner.Start(command, log, nil)
//	reservation.Attach(child)
//	reservation.End() // when the child has started up
//	defer child.Stop()
//	err = child.Send(ctx, line)
//	lines := process.NewLines(child, 16<<20)
//	for line, err := lines.Next(); err == nil; line, err = lines.Next() { … }
//
// # Guarantees
//
//   - Each child leads a new session and process group. When it exits for any reason, the rest of
//     its group is killed before its PID can be reused. On Linux, process groups created by its
//     descendants are killed too, if they were detected. The runner scans for groups with a live
//     parent every second and before it stops a child. It recognizes a daemon by a variable.
//   - If this process dies without cleaning up, the kernel kills the child (Linux). A helper
//     process, which holds only a pipe to this process, kills the rest of each group, and the
//     groups of descendants that were detected.
//   - A child receives only the environment that its Command specifies, and that variable, never this
//     process's entire environment.
//   - A child runs in the sandbox that its Command specifies, or not at all. See package confine.
//   - On Linux, a child and its descendants are limited to [MaxProcesses] processes and to the
//     Command's memory limit. They are measured every second and killed if they exceed a limit.
//   - The Runner divides memory, tasks and disk space among [Tenant]s. [Runner.Reserve] admits a start, and the largest
//     consumer is killed before the node runs out. [Runner.Evictions] names it. No file is deleted for space.
//   - A start and a stop read only that child's processes, and a sample reads only those that have run.
//   - When running as PID 1 in a container, Run reaps orphans. It never reaps a child that other
//     code in this process is waiting for.
//   - Memory use is bounded to one line at a time plus the last [LogBytes] of the child's stderr,
//     which is read no faster than [LogRate]. A child that does not read its input for [StallLimit]
//     is killed.
//
// The package does not interpret lines, check a child's health or restart it.
package process
