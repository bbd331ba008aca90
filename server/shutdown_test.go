package server

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
)

func TestShutdownAbandonsAHungDisk(t *testing.T) {
	for _, logFails := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := &Server{dataPlane: &dataPlane{log: slog.New(slog.DiscardHandler)}, failed: make(chan struct{})}
			_ = s.awaitClose(func() error {
				if synctest.Wait(); logFails {
					s.fatal(errors.New("the disk is not responding"))
				}
				<-t.Context().Done()
				return nil
			})
			if err := s.fatalError(); !errors.Is(err, ErrFatal) {
				t.Errorf("got %v, want a fatal error", err)
			}
		})
	}
}
