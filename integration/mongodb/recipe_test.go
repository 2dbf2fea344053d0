//go:build mongodb

// Package mongodb_test runs the recipe of docs/fencing.md on a real MongoDB.
package mongodb_test

import (
	"context"
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/redquorum/locks/fencing"
)

// TxFenced checks the token under each name, and calls fn in the same transaction.
func TxFenced(ctx context.Context, db *mongo.Database, names []string, token fencing.Token, fn func(context.Context) error) error {
	if len(names) == 0 {
		return errors.New("this write needs a lock")
	}
	if mongo.SessionFromContext(ctx) != nil {
		return errors.New("TxFenced cannot join another session or transaction")
	}
	session, err := db.Client().StartSession()
	if err != nil {
		return err
	}
	defer session.EndSession(ctx)
	tokens := db.Collection("fencing_tokens")
	// Keep $inc. Without it, an equal token changes nothing, so a stale transaction can commit.
	raise := bson.M{"$max": bson.M{"token": token}, "$inc": bson.M{"checks": 1}}
	upsert := options.FindOneAndUpdate().SetUpsert(true).SetReturnDocument(options.After)
	_, err = session.WithTransaction(ctx, func(ctx context.Context) (any, error) {
		if err := ctx.Err(); err != nil { // the driver's retries ignore ctx
			return nil, err
		}
		for _, name := range names {
			var highest struct{ Token fencing.Token }
			if err := tokens.FindOneAndUpdate(ctx, bson.M{"_id": name}, raise, upsert).Decode(&highest); err != nil {
				return nil, err
			}
			if highest.Token != token {
				return nil, fmt.Errorf("%w: %s: %d is lower than %d", fencing.ErrStale, name, token, highest.Token)
			}
		}
		return nil, fn(ctx)
	}, options.Transaction().SetWriteConcern(writeconcern.Majority()).SetReadPreference(readpref.Primary()))
	return err
}
