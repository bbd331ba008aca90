//go:build amd64 || arm64

package confine

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// A syscallRule decides a system call if all of its conditions hold. The first such rule applies,
// and a call that no rule decides is allowed.
type syscallRule struct {
	number uint32
	result unix.Errno // 0 allows the call
	when   []condition
}

// A condition compares the masked low 32 bits of an argument with a value.
type condition struct {
	arg         uint32
	mask, value uint32
}

func equals(arg, value uint32) condition { return condition{arg, ^uint32(0), value} }
func hasFlag(arg, flag uint32) condition { return condition{arg, flag, flag} }

// socketType matches the type argument of socket and socketpair, without flags.
func socketType(t uint32) condition { return condition{1, 0xf, t} }

func allow(number uint32, when ...condition) syscallRule { return syscallRule{number, 0, when} }
func deny(number uint32, when ...condition) syscallRule {
	return syscallRule{number, unix.EACCES, when}
}

// absent makes a system call look unimplemented, so that programs fall back to an older one. It is
// for calls whose arguments are in memory, where a filter cannot read them.
func absent(number uint32) syscallRule { return syscallRule{number, unix.ENOSYS, nil} }

// syscallRules returns the rules that deny what Landlock does not cover under plan.
func syscallRules(plan *Plan) []syscallRule {
	// Lowering another process's CPU time limit would kill it.
	rules := []syscallRule{allow(unix.SYS_PRLIMIT64, equals(0, 0)), deny(unix.SYS_PRLIMIT64)}
	if plan.abi < abiTruncate {
		rules = append(rules, truncationRules()...)
	}
	if plan.Level != Strict {
		return rules
	}
	rules = append(rules,
		absent(unix.SYS_IO_URING_SETUP), // its operations bypass the filter
		absent(unix.SYS_CLONE3),
		deny(unix.SYS_CLONE, hasFlag(0, unix.CLONE_NEWUSER)),
		deny(unix.SYS_UNSHARE, hasFlag(0, unix.CLONE_NEWUSER)),
		deny(unix.SYS_SETNS),
		deny(unix.SYS_MOUNT), deny(unix.SYS_UMOUNT2), deny(unix.SYS_PIVOT_ROOT), deny(unix.SYS_MOUNT_SETATTR), // the launcher's
		deny(unix.SYS_ADD_KEY), deny(unix.SYS_REQUEST_KEY), deny(unix.SYS_KEYCTL), // a user's processes share key rings
		deny(unix.SYS_BPF), deny(unix.SYS_PERF_EVENT_OPEN), deny(unix.SYS_USERFAULTFD),
	)
	return append(rules, socketRules(plan)...)
}

// truncationRules deny the ways to truncate a file without opening it for writing.
func truncationRules() []syscallRule {
	rules := []syscallRule{deny(unix.SYS_TRUNCATE), absent(unix.SYS_OPENAT2), absent(unix.SYS_IO_URING_SETUP)}
	for _, mode := range []uint32{unix.O_RDONLY, unix.O_ACCMODE} { // O_ACCMODE opens for neither reading nor writing
		const mask, sysOpen = unix.O_ACCMODE | unix.O_TRUNC, 2
		rules = append(rules, deny(unix.SYS_OPENAT, condition{2, mask, mode | unix.O_TRUNC}))
		if runtime.GOARCH == "amd64" {
			rules = append(rules, deny(sysOpen, condition{1, mask, mode | unix.O_TRUNC}))
		}
	}
	return rules
}

// socketRules allow only the kinds of sockets that the rest of a strict sandbox restricts.
func socketRules(plan *Plan) []syscallRule {
	rules := []syscallRule{
		allow(unix.SYS_SOCKET, equals(0, unix.AF_NETLINK), equals(2, unix.NETLINK_ROUTE)), // for listing network interfaces
		allow(unix.SYS_SOCKETPAIR, equals(0, unix.AF_UNIX), socketType(unix.SOCK_STREAM)),
		allow(unix.SYS_SOCKETPAIR, equals(0, unix.AF_UNIX), socketType(unix.SOCK_SEQPACKET)),
	}
	if plan.unixSocketProblem == "" { // otherwise, these could reach any socket, such as Docker's
		rules = append(rules, allow(unix.SYS_SOCKET, equals(0, unix.AF_UNIX)), allow(unix.SYS_SOCKETPAIR, equals(0, unix.AF_UNIX)))
	}
	allowIP := func(kind, protocol uint32) {
		for _, family := range []uint32{unix.AF_INET, unix.AF_INET6} {
			rules = append(rules,
				allow(unix.SYS_SOCKET, equals(0, family), socketType(kind), equals(2, 0)),
				allow(unix.SYS_SOCKET, equals(0, family), socketType(kind), equals(2, protocol)))
		}
	}
	switch {
	case plan.network == AnyNetwork, plan.namespace:
		allowIP(unix.SOCK_STREAM, unix.IPPROTO_TCP)
		allowIP(unix.SOCK_DGRAM, unix.IPPROTO_UDP)
	case plan.proxied(), len(plan.ports) > 0:
		if len(plan.ports) > 0 { // for DNS; neither Landlock nor a filter can restrict the port
			allowIP(unix.SOCK_DGRAM, unix.IPPROTO_UDP)
		}
		// Landlock checks bind and connect. These calls do the same implicitly.
		allowIP(unix.SOCK_STREAM, unix.IPPROTO_TCP)
		rules = append(rules, deny(unix.SYS_LISTEN), deny(unix.SYS_SENDTO, hasFlag(3, unix.MSG_FASTOPEN)),
			deny(unix.SYS_SENDMSG, hasFlag(2, unix.MSG_FASTOPEN)), deny(unix.SYS_SENDMMSG, hasFlag(3, unix.MSG_FASTOPEN)))
	}
	return append(rules, deny(unix.SYS_SOCKET), deny(unix.SYS_SOCKETPAIR))
}

// Offsets in struct seccomp_data.
const (
	offsetNumber = 0
	offsetArch   = 4
	offsetArgs   = 16
)

// firstX32 is the lowest system call number of the x32 ABI.
const firstX32 = 0x40000000

// compile returns the classic BPF program for rules. The program kills a process that makes a
// system call of another architecture, whose numbers would bypass the rules.
func compile(rules []syscallRule) []unix.SockFilter {
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	jump := func(test uint16, value uint32, ifTrue, ifFalse int) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | test | unix.BPF_K, K: value, Jt: uint8(ifTrue), Jf: uint8(ifFalse)}
	}
	ret := func(action uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: action}
	}

	arch := uint32(unix.AUDIT_ARCH_X86_64)
	if runtime.GOARCH == "arm64" {
		arch = unix.AUDIT_ARCH_AARCH64
	}
	program := []unix.SockFilter{
		load(offsetArch), jump(unix.BPF_JEQ, arch, 1, 0), ret(unix.SECCOMP_RET_KILL_PROCESS),
		load(offsetNumber), jump(unix.BPF_JGE, firstX32, 0, 1), ret(unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)),
	}
	for _, rule := range rules {
		rest := 3*len(rule.when) + 1 // instructions up to the next rule
		program = append(program, load(offsetNumber), jump(unix.BPF_JEQ, rule.number, 0, rest))
		for _, c := range rule.when {
			rest -= 3
			and := unix.SockFilter{Code: unix.BPF_ALU | unix.BPF_AND | unix.BPF_K, K: c.mask}
			program = append(program, load(offsetArgs+8*c.arg), and, jump(unix.BPF_JEQ, c.value, 0, rest))
		}
		if rule.result == 0 {
			program = append(program, ret(unix.SECCOMP_RET_ALLOW))
		} else {
			program = append(program, ret(unix.SECCOMP_RET_ERRNO|uint32(rule.result)))
		}
	}
	return append(program, ret(unix.SECCOMP_RET_ALLOW))
}
