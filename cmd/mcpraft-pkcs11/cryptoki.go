package main

import (
	"fmt"
	"unsafe"
)

// This file declares the required subset of PKCS #11 version 2.40. It assumes a 64-bit CK_ULONG and
// Go's struct alignment.

// A module holds the functions of a PKCS#11 library.
type module struct {
	initialize       func(arguments *byte) code
	finalize         func(reserved *byte) code
	getSlotList      func(present bool, slots, count *uint64) code
	getTokenInfo     func(slot uint64, info *tokenInfo) code
	openSession      func(slot, flags uint64, application, notify *byte, session *uint64) code
	logIn            func(session, user uint64, pin *byte, length uint64) code
	getAttribute     func(session, object uint64, template *attribute, count uint64) code
	findObjectsInit  func(session uint64, template *attribute, count uint64) code
	findObjects      func(session uint64, objects *uint64, most uint64, count *uint64) code
	findObjectsFinal func(session uint64) code
	encryptInit      beginFunc
	encrypt          cipherFunc
	decryptInit      beginFunc
	decrypt          cipherFunc
	generateKey      func(session uint64, m *mechanism, template *attribute, count uint64, key *uint64) code
}

type (
	beginFunc  func(session uint64, m *mechanism, key uint64) code
	cipherFunc func(session uint64, in *byte, inLength uint64, out *byte, outLength *uint64) code
)

// functionSlots returns pointers to the functions of m, keyed by index in CK_FUNCTION_LIST.
func (m *module) functionSlots() map[int]any {
	return map[int]any{
		0: &m.initialize, 1: &m.finalize, 4: &m.getSlotList, 6: &m.getTokenInfo, 12: &m.openSession, 18: &m.logIn,
		24: &m.getAttribute, 26: &m.findObjectsInit, 27: &m.findObjects, 28: &m.findObjectsFinal,
		29: &m.encryptInit, 30: &m.encrypt, 33: &m.decryptInit, 34: &m.decrypt, 58: &m.generateKey,
	}
}

// close finalizes the library, which also closes the session.
func (m *module) close() { m.finalize(nil) }

type tokenInfo struct {
	label [32]byte
	_     [32 + 16 + 16]byte // manufacturer, model, serial number
	flags uint64
	_     [13]uint64 // counts, versions, time
}

type attribute struct {
	kind   uint64
	value  unsafe.Pointer
	length uint64
}

func attributeOf[T bool | uint64](kind uint64, value *T) attribute {
	return attribute{kind, unsafe.Pointer(value), uint64(unsafe.Sizeof(*value))}
}

func labelAttribute(label string) attribute {
	return attribute{attributeLabel, unsafe.Pointer(unsafe.SliceData([]byte(label))), uint64(len(label))}
}

type mechanism struct {
	kind      uint64
	parameter *gcmParameters
	length    uint64
}

type gcmParameters struct {
	iv       *byte
	ivLength uint64
	ivBits   uint64
	_        [2]uint64 // pointer and length of the additional data; unused
	tagBits  uint64
}

func gcm(iv []byte) *mechanism {
	p := &gcmParameters{iv: &iv[0], ivLength: ivBytes, ivBits: 8 * ivBytes, tagBits: 8 * tagBytes}
	return &mechanism{mechanismAESGCM, p, uint64(unsafe.Sizeof(*p))}
}

const (
	sessionWrites = 2
	sessionSerial = 4
	normalUser    = 1

	pinFinalTry = 0x20000

	classSecretKey = 4
	keyTypeAES     = 0x1f

	attributeClass       = 0
	attributeToken       = 1
	attributePrivate     = 2
	attributeLabel       = 3
	attributeKeyType     = 0x100
	attributeSensitive   = 0x103
	attributeEncrypt     = 0x104
	attributeDecrypt     = 0x105
	attributeValueLength = 0x161
	attributeExtractable = 0x162

	mechanismAESKeyGen = 0x1080
	mechanismAESGCM    = 0x1087
)

// A code is a CK_RV.
type code uint64

const (
	ok              code = 0
	argumentsBad    code = 0x07
	parameterBad    code = 0x71 // CKR_MECHANISM_PARAM_INVALID
	pinIncorrect    code = 0xa0
	pinLocked       code = 0xa4
	alreadyLoggedIn code = 0x100
)

// unavailable reports whether c means that the token is absent or busy, as opposed to rejecting the
// request.
func (c code) unavailable() bool {
	switch c {
	case 0x30, 0x31, 0x32, 0xb0, 0xb1, 0xb3, 0xe0: // device errors, session errors, token not present
		return true
	}
	return false
}

func (c code) String() string { return fmt.Sprintf("CKR 0x%08X", uint64(c)) }

// of returns an error stating that function failed with c, or nil if c is ok.
func (c code) of(function string) error {
	if c == ok {
		return nil
	}
	return fmt.Errorf("%s failed with %v", function, c)
}
