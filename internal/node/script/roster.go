package script

import (
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// cardOf returns the card that op stores, or the zero card.
func cardOf(op *node.Op) node.Card {
	if op.Card == nil {
		return node.Card{}
	}
	return *op.Card
}

// decodeRoster reads the reply to a Roster.
func decodeRoster(reply []any) (node.Vote, bool) {
	var millis int64
	var text string
	if len(reply) < 2 || !scan(reply[:2], &millis, &text) {
		return node.Vote{}, false
	}
	server := &node.Server{Time: time.UnixMilli(millis), Info: ParseInfo(text)}
	for row := range slices.Chunk(reply[2:], 2) {
		if !scan(row, &text, &millis) {
			return node.Vote{}, false
		}
		server.Cards = append(server.Cards, node.Card{Text: text, Time: time.UnixMilli(millis)})
	}
	return node.Vote{Verdict: node.Granted, Server: server}, true
}
