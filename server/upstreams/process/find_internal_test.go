package process

import "testing"

func TestAMissingProgramIsReportedWithoutPython(t *testing.T) {
	defer func(dirs []string) { elsewhere = dirs }(elsewhere)
	elsewhere = nil
	if _, err := find("missing", []string{"PATH=" + t.TempDir()}); err == nil {
		t.Error("the program was found")
	}
}
