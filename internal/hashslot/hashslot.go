// Package hashslot knows in which slot a Redis Cluster puts a key, and how to name other keys for the same slot.
package hashslot

import (
	"strconv"
	"strings"
)

// numSlots is the number of hash slots of a cluster.
const numSlots = 16384

// Of returns the slot of key: CRC16 of its hashed part, modulo 16384.
func Of(key string) uint16 { return crc16([]byte(hashedPart(key))) % numSlots }

// Tag returns a hash tag for the slot of key: every key that begins with {Tag(key)} is in the same slot. This is the
// key's own tag, or the whole key if it has none. If that is empty or contains a closing brace, it cannot stand between
// braces. Then the tag is the smallest number that gives the same slot.
func Tag(key string) string {
	tag := hashedPart(key)
	if tag != "" && !strings.Contains(tag, "}") {
		return tag
	}
	slot := Of(key)
	numeral := make([]byte, 0, 8)
	for i := int64(0); ; i++ {
		if numeral = strconv.AppendInt(numeral[:0], i, 10); crc16(numeral)%numSlots == slot {
			return string(numeral)
		}
	}
}

// hashedPart returns the part of key that Redis Cluster hashes. This is the text between the first opening brace and the
// next closing brace. If there is none, or it is empty, it is the whole key ("Hash tags" in the Redis Cluster
// specification).
func hashedPart(key string) string {
	if _, rest, ok := strings.Cut(key, "{"); ok {
		if tag, _, ok := strings.Cut(rest, "}"); ok && tag != "" {
			return tag
		}
	}
	return key
}

// crc16 returns the CRC16 of the Redis Cluster specification (XMODEM).
func crc16(data []byte) (crc uint16) {
	for _, b := range data {
		crc = crc<<8 ^ crcTable[byte(crc>>8)^b]
	}
	return crc
}

// crcTable has the CRC16 of every single byte.
var crcTable = func() (table [256]uint16) {
	for i := range table {
		crc := uint16(i) << 8
		for range 8 {
			carry := crc&0x8000 != 0
			crc <<= 1
			if carry {
				crc ^= 0x1021
			}
		}
		table[i] = crc
	}
	return table
}()
