package node

import "time"

// MaxCardLen is the maximum length of [Card.Text]. Nodes do not report longer cards.
const MaxCardLen = 4096

// Card is the stored description of a client configuration. See package roster.
type Card struct {
	Text string    // an ID, a space and the description; it replaces a card with the same ID
	Time time.Time // when the description was accurate, on the node's clock
}

// RosterKey returns the key of the cards.
func (g *RestartGuard) RosterKey() string { return g.siblingKey("clients") }
