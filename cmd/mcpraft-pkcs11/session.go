package main

import (
	"crypto/rand"
	"fmt"
	"runtime"
	"strings"

	"github.com/mcpraft/mcpraft/internal/storage/rootkey"
)

// A wrapped key is the AES-GCM IV, ciphertext and tag, in that order.
const (
	ivBytes  = 12
	tagBytes = 16
	maxSlots = 1024
)

// A session is a logged-in session with a token.
type session struct {
	*module
	handle uint64
	token  string
}

// find returns the slot of the token with the given label.
func (m *module) find(label string) (slot uint64, info tokenInfo, err error) {
	slots, count := make([]uint64, maxSlots), uint64(maxSlots)
	if err := m.getSlotList(true, &slots[0], &count).of("C_GetSlotList"); err != nil {
		return 0, info, err
	}
	var others []string
	for _, slot := range slots[:min(count, maxSlots)] {
		if m.getTokenInfo(slot, &info) != ok {
			continue
		}
		name := strings.TrimRight(string(info.label[:]), " \x00")
		if name == label {
			return slot, info, nil
		}
		if name != "" {
			others = append(others, name)
		}
	}
	return 0, info, hintedError{fmt.Sprintf("token %q not found; available tokens: %q", label, others), "connect the token, or correct its label", ""}
}

func (m *module) login(label, pin string) (*session, error) {
	slot, info, err := m.find(label)
	if err != nil {
		return nil, err
	}
	if info.flags&pinFinalTry != 0 {
		return nil, hintedError{fmt.Sprintf("login was not attempted: token %q locks after one more incorrect PIN", label), "log in once with the vendor's tool, check pin_file, then restart the node", rootkey.RetryNever}
	}
	s := &session{module: m, token: label}
	if err := m.openSession(slot, sessionSerial|sessionWrites, nil, nil, &s.handle).of("C_OpenSession"); err != nil {
		return nil, err
	}
	switch c := m.logIn(s.handle, normalUser, &[]byte(pin)[0], uint64(len(pin))); {
	case c == ok || c == alreadyLoggedIn:
		return s, nil
	case c >= pinIncorrect && c < pinLocked:
		return nil, hintedError{fmt.Sprintf("token %q rejected the PIN (%v)", label, c), "correct pin_file and restart the node; until then, the PIN is not retried, to avoid locking the token", rootkey.RetryNever}
	case c == pinLocked:
		return nil, hintedError{fmt.Sprintf("the PIN of token %q is locked", label), "ask the token's security officer to unlock it, then restart the node", rootkey.RetryNever}
	default:
		return nil, c.of("C_Login")
	}
}

func keyTemplate(label string) []attribute {
	return []attribute{attributeOf(attributeClass, new(uint64(classSecretKey))), attributeOf(attributeKeyType, new(uint64(keyTypeAES))), labelAttribute(label)}
}

// keys returns up to two AES keys with the given label.
func (s *session) keys(label string) ([]uint64, error) {
	template := keyTemplate(label)
	if err := s.findObjectsInit(s.handle, &template[0], uint64(len(template))).of("C_FindObjectsInit"); err != nil {
		return nil, err
	}
	defer s.findObjectsFinal(s.handle)
	found, count := make([]uint64, 2), uint64(0)
	err := s.findObjects(s.handle, &found[0], 2, &count).of("C_FindObjects")
	return found[:min(count, 2)], err
}

// key returns the AES key with the given label, which must be unique.
func (s *session) key(label string, unextractable bool) (uint64, error) {
	found, err := s.keys(label)
	switch {
	case err != nil:
		return 0, err
	case len(found) == 0:
		return 0, hintedError{fmt.Sprintf("token %q has no AES key %q", s.token, label), "correct the label, or create the key with mcpraft-pkcs11 --generate", rootkey.RetryNo}
	case len(found) > 1:
		return 0, hintedError{fmt.Sprintf("token %q has more than one AES key labeled %q", s.token, label), "give each key a unique label with the vendor's tool", rootkey.RetryNo}
	case !unextractable:
		return found[0], nil
	}
	extractable := true
	if a := attributeOf(attributeExtractable, &extractable); s.getAttribute(s.handle, found[0], &a, 1) != ok || extractable {
		return 0, hintedError{fmt.Sprintf("key %q is extractable from token %q, but keys.hsm is true", label, s.token), "create a non-extractable key with mcpraft-pkcs11 --generate", rootkey.RetryNo}
	}
	return found[0], nil
}

func (s *session) generate(label string) error {
	found, err := s.keys(label)
	if err != nil {
		return err
	}
	if len(found) > 0 {
		return hintedError{fmt.Sprintf("token %q already has an AES key %q", s.token, label), "use the existing key, or choose another label", rootkey.RetryNo}
	}
	yes, no := true, false
	template := append(keyTemplate(label), attributeOf(attributeValueLength, new(uint64(32))), attributeOf(attributeExtractable, &no))
	for _, kind := range []uint64{attributeToken, attributePrivate, attributeSensitive, attributeEncrypt, attributeDecrypt} {
		template = append(template, attributeOf(kind, &yes))
	}
	return s.generateKey(s.handle, &mechanism{kind: mechanismAESKeyGen}, &template[0], uint64(len(template)), new(uint64)).of("C_GenerateKey")
}

func (s *session) execute(q rootkey.Request, unextractable bool) ([]byte, error) {
	key, err := s.key(q.Key, unextractable)
	if err != nil {
		return nil, err
	}
	if q.Op == rootkey.OpWrap && len(q.Data) > 0 {
		return s.wrap(key, q.Data)
	}
	if len(q.Data) <= ivBytes+tagBytes {
		return nil, hintedError{fmt.Sprintf("cannot %[2]s: the data is too short (%[1]d bytes)", len(q.Data), q.Op), "the sealed data is damaged", rootkey.RetryNo}
	}
	plain, c := s.run(s.decryptInit, s.decrypt, key, q.Data[:ivBytes], q.Data[ivBytes:])
	if c != ok && !c.unavailable() {
		return nil, hintedError{fmt.Sprintf("cannot decrypt the data with key %q of token %q (%v)", q.Key, s.token, c), "connect the token with the original key: the data was sealed by a different key with the same labels", rootkey.RetryNo}
	}
	return plain, c.of("AES-GCM decryption")
}

// wrap encrypts secret and returns it after its IV. Some tokens overwrite the IV that they receive.
// Others, such as AWS CloudHSM, require a buffer of zeros and generate the IV into it.
func (s *session) wrap(key uint64, secret []byte) ([]byte, error) {
	iv := make([]byte, ivBytes)
	rand.Read(iv)
	sealed, c := s.run(s.encryptInit, s.encrypt, key, iv, secret)
	if c == parameterBad || c == argumentsBad {
		clear(iv)
		sealed, c = s.run(s.encryptInit, s.encrypt, key, iv, secret)
	}
	if c != ok {
		return nil, c.of("AES-GCM encryption")
	}
	// Two ciphertexts with the same nonce break GCM, so this ciphertext must not leave the process.
	if [ivBytes]byte(iv) == [ivBytes]byte{} {
		return nil, hintedError{
			fmt.Sprintf("cannot wrap with token %q: it neither accepts a random AES-GCM IV nor returns its own", s.token),
			"use the vendor's tool through keys.root.NAME.program", rootkey.RetryNo,
		}
	}
	return append(iv, sealed...), nil
}

// run encrypts or decrypts in. It pins iv, because the library may retain its address between the
// two calls.
func (s *session) run(begin beginFunc, finish cipherFunc, key uint64, iv, in []byte) ([]byte, code) {
	m := gcm(iv)
	var pins runtime.Pinner
	defer pins.Unpin()
	pins.Pin(m.parameter)
	pins.Pin(&iv[0])
	if c := begin(s.handle, m, key); c != ok {
		return nil, c
	}
	out := make([]byte, len(in)+ivBytes+tagBytes)
	length := uint64(len(out))
	c := finish(s.handle, &in[0], uint64(len(in)), &out[0], &length)
	return out[:min(length, uint64(len(out)))], c
}
