package holdfast

import (
	"context"

	"github.com/tinylib/msgp/msgp"

	"holdfast.example/proto/go/wire"
)

// A levelRule says which cluster level an operation, a field or a queue attribute needs. A node skips the
// fields that it does not know, so a request that needs more must not be sent. The rules are in the
// generated levelTables, of which the first has the operations.
type levelRule struct {
	key     uint64 // its number; 0 for a queue attribute, whose name is its key
	name    string
	level   uint32
	highest uint32 // the highest level of this rule and of those in its table
	table   int    // the rules for what it contains; 0 if there are none
}

// checkLevel returns an error if a request needs more than the level that the node has last reported.
func (c *conn) checkLevel(op wire.Op, fields []byte) error {
	level := max(c.level.Load(), 1)
	if level >= levelNeeded {
		return nil
	}
	rule := findInValue(levelTables[0], uint64(op), "", fields, level)
	if rule == nil {
		return nil
	}
	err := errorf(wire.StatusUnsupported, "%s needs cluster level %d, but the cluster is at level %d: "+
		"upgrade all nodes, then run 'holdfast cluster upgrade'", rule.name, rule.level, level)
	err.Element = rule.name
	return err
}

// refreshLevelFor asks for the level again if it is too low for a request, because it may have risen. A new
// leader may be about to apply or raise it, so the first question is whether it serves.
func (c *conn) refreshLevelFor(ctx context.Context, op wire.Op, fields []byte) error {
	if c.checkLevel(op, fields) == nil {
		return nil
	}
	err := c.ask(ctx, &wire.NodeStatusRequest{WantReady: true}, &wire.NodeStatusReply{})
	if hasStatus(err, wire.StatusNotLeader, wire.StatusNoLeader) {
		return err
	}
	var status wire.NodeStatusReply
	if err = c.ask(ctx, &wire.NodeStatusRequest{}, &status); err == nil {
		c.noteLevel(&status)
	}
	return err
}

// noteLevel keeps the highest level that the node has reported, because goroutines may report out of order.
func (c *conn) noteLevel(status *wire.NodeStatusReply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.level.Store(max(c.level.Load(), status.Level))
}

// findInValue returns the rule of a key if that needs more than level, or else such a rule within its value.
func findInValue(table []levelRule, key uint64, name string, value []byte, level uint32) *levelRule {
	for i := range table {
		switch rule := &table[i]; {
		case rule.key != key || key == 0 && rule.name != name || rule.highest <= level:
		case rule.level > level:
			return rule
		default:
			return findInMaps(levelTables[rule.table], value, level)
		}
	}
	return nil
}

// findInMaps searches a map, or an array of maps. The bytes come from the encoder, so they are well-formed,
// and have no field that is absent or false.
func findInMaps(table []levelRule, in []byte, level uint32) *levelRule {
	maps := uint32(1)
	if msgp.NextType(in) == msgp.ArrayType {
		maps, in, _ = msgp.ReadArrayHeaderBytes(in)
	}
	for ; maps > 0; maps-- {
		var pairs uint32
		for pairs, in, _ = msgp.ReadMapHeaderBytes(in); pairs > 0; pairs-- {
			var key uint64
			var name string
			if msgp.NextType(in) == msgp.StrType {
				name, in, _ = msgp.ReadStringBytes(in)
			} else {
				key, in, _ = msgp.ReadUint64Bytes(in)
			}
			if rule := findInValue(table, key, name, in, level); rule != nil {
				return rule
			}
			in, _ = msgp.Skip(in)
		}
	}
	return nil
}
