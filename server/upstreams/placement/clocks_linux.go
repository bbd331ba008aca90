package placement

import "golang.org/x/sys/unix"

// Nobody can set these clocks. Only the first advances while the machine is suspended.
const bootClock, awakeClock = unix.CLOCK_BOOTTIME, unix.CLOCK_MONOTONIC
