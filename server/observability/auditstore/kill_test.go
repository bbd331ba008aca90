package auditstore

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mcpraft/mcpraft/fsm/record"
)

var kills = flag.Int("kills", 15, "how often a writing process is killed")

// writerEnv makes the test binary a process that writes to the folder it names.
const writerEnv = "TRAIL_TEST_WRITER"

func TestMain(m *testing.M) {
	if dir := os.Getenv(writerEnv); dir != "" {
		fmt.Fprintln(os.Stderr, writeUntilKilled(dir))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// writeUntilKilled writes rows, makes blocks of them, copies those and erases a user, and says after
// each row which one is written.
func writeUntilKilled(dir string) error {
	own, err := Plain.Open(filepath.Join(dir, "own"), testChain)
	if err != nil {
		return err
	}
	copied, err := Plain.Open(filepath.Join(dir, "copy"), testChain)
	if err != nil {
		return err
	}
	r := rand.New(rand.NewPCG(uint64(os.Getpid()), 0))
	head := copied.Head()
	for b, err := range Plain.Blocks(own.dir, func(h *Head) bool { return h.Number > head.Number }) { // killed before they were copied
		if err := errors.Join(err, copied.Put(b)); err != nil {
			return err
		}
	}
	for day := int64(0); ; day++ {
		for range 1 + r.IntN(5) {
			row := testRow(r.IntN(1000))
			row.Time += day / 20 * 24 * 3600e6
			if err := own.Append(row); err != nil {
				return err
			}
			fmt.Println(row.Number)
		}
		blocks, err := own.Seal()
		if err != nil {
			return err
		}
		for _, b := range blocks {
			if err := copied.Put(b); err != nil {
				return err
			}
		}
		if r.IntN(20) == 0 {
			bob := "user:https://idp.example#bob"
			for _, w := range []*Writer{own, copied} {
				if _, err := w.Erase(func(r *Row) bool { return r.User == bob }, record.ErasureOf(bob)); err != nil {
					return err
				}
			}
		}
	}
}

// A process that is killed loses no row that was appended, and leaves nothing that looks altered; nor does
// one that is still writing, copying and erasing.
func TestKilledWriterLeavesASoundChain(t *testing.T) {
	dir := t.TempDir()
	r := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0))
	verify := func(when string) {
		t.Helper()
		reports, _, err := Compare(testChain, nil, Place{Dir: filepath.Join(dir, "own")}, Place{Dir: filepath.Join(dir, "copy"), Copy: true})
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		for _, report := range reports {
			if len(report.Findings) > 0 {
				t.Fatalf("%s: %+v", when, report.Findings)
			}
		}
	}
	for n := range *kills {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), writerEnv+"="+dir)
		var failure strings.Builder
		cmd.Stderr = &failure
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		var last uint64
		rows := 1 + r.IntN(300)
		for lines := bufio.NewScanner(out); lines.Scan(); rows-- {
			if number, err := strconv.ParseUint(lines.Text(), 10, 64); err == nil {
				last = max(last, number)
			}
			if rows == 100 {
				verify("while it writes")
			}
			if rows == 0 {
				_ = cmd.Process.Kill() // Wait says how it ended
			}
		}
		if err := cmd.Wait(); err == nil || failure.Len() > 0 {
			t.Fatalf("it ended by itself: %v %s", err, failure.String())
		}
		verify(fmt.Sprintf("after kill %d", n+1))
		w := openWriter(t, filepath.Join(dir, "own"))
		waiting, _ := w.Waiting()
		if head := w.Head(); head.First+head.Rows+uint64(waiting) <= last {
			t.Fatalf("row %d was appended, and %d wait behind row %d", last, waiting, head.Last())
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		verify(fmt.Sprintf("opened after kill %d", n+1))
	}
}
