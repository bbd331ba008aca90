//go:build unix && !linux

package process

// canMeasure reports whether this platform describes its processes. The functions below all return "unknown".
const canMeasure = false

func startTime(int) uint64            { return 0 }
func readProcess(int) *processInfo    { return nil }
func variableOf(int, string) string   { return "" }
func listProcesses() []int            { return nil }
func listChildren(*processInfo) []int { return nil }
func cpuTime(int) int64               { return 0 }
func privateMemory(int) int64         { return 0 }
func bytesWritten(int) int64          { return 0 }
func tasksOfMachine() int64           { return 0 }
func machineTaskLimit() int64         { return 0 }
func userTaskLimit() int64            { return 0 }
func isStopped(int) bool              { return false }
func listensOn(int, uint16) bool      { return false }
