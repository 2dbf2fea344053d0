// Package hashslot computes Redis Cluster hash slots, and hash tags that place related keys in the same slot.
package hashslot

import (
	"strconv"
	"strings"
)

const numSlots = 16384

// Of returns the hash slot of key.
func Of(key string) uint16 { return crc16([]byte(hashedPart(key))) % numSlots }

// Tag returns a hash tag that maps to the slot of key: the key's own tag, or the whole key if it has none. If that is
// not a valid tag, because it is empty or contains a closing brace, Tag returns the smallest number with the same slot.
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

// hashedPart returns the text between the first opening brace and the next closing brace, or the whole key if that text
// is missing or empty. See "Hash tags" in the Redis Cluster specification.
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

// crcTable holds the CRC16 of each byte value.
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
