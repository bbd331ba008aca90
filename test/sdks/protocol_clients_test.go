package sdks

import (
	"testing"

	"github.com/mcpraft/mcpraft/test/internal/fixture"
)

func pythonJobs(t *testing.T, jobs []fixture.Job) func() []fixture.JobReport {
	return fixture.ScriptJobs(t, jobs, python(t, "sdk1"), "-B", pythonFile(t, "jobs.py"))
}

func TestPythonClientRespondsToElicitations(t *testing.T) {
	fixture.RunElicitations(t, fixture.ClientSet{Run: pythonJobs, Names: "python"})
}

func TestPythonClientRunsTasks(t *testing.T) {
	fixture.RunTasks(t, pythonJobs, "python-tasks")
}
