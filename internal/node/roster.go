package node

import (
	"strings"
	"time"
)

// MaxCardLen is the maximum length of [Card.Text]. Nodes do not report longer cards.
const MaxCardLen = 4096

// Card is the stored description of a client configuration. See package roster.
type Card struct {
	Text string    // an ID, a space and the description; it replaces a card with the same ID
	Time time.Time // when the description was accurate, on the node's clock
}

// RosterKey returns the key of the cards. It is in the hash slot of the record, and equally specific to the prefix.
func (g *RestartGuard) RosterKey() string {
	return strings.Replace(g.Record, "}"+namespace+"node", "}"+namespace+"clients", 1)
}
