package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Counter names a row of the table counter, which has sums of a tenant's rows in other tables.
type Counter struct{ Tenant, Name string }

// Amount is the value of a counter, or a change of it.
type Amount struct{ Objects, MilliCPU, MemBytes, DiskBytes, GPUs int64 }

// Add returns a plus n times b.
func (a Amount) Add(b Amount, n int64) Amount {
	return Amount{
		a.Objects + n*b.Objects, a.MilliCPU + n*b.MilliCPU, a.MemBytes + n*b.MemBytes, a.DiskBytes + n*b.DiskBytes, a.GPUs + n*b.GPUs,
	}
}

// Counts has the amounts of some counters. It omits those that are zero.
type Counts map[Counter]Amount

// Add adds n times a to a counter.
func (all Counts) Add(c Counter, a Amount, n int64) {
	if all[c] = all[c].Add(a, n); all[c] == (Amount{}) {
		delete(all, c)
	}
}

// AddAll adds n times each of other's amounts.
func (all Counts) AddAll(other Counts, n int64) {
	for c, a := range other {
		all.Add(c, a, n)
	}
}

// Count adds n times a to a counter. Counters are written last, in one order, so their rows cause no deadlock
// and are locked only during the commit.
func (tx *Tx) Count(c Counter, a Amount, n int64) {
	if tx.counted == nil {
		tx.counted = Counts{}
	}
	tx.effects++
	tx.counted.Add(c, a, n)
}

// Counters returns a tenant's counters, or for nil those of all tenants, with the changes of tx. In a group, the
// committed values are read once.
func (tx *Tx) Counters(ctx context.Context, tenant *string) (Counts, error) {
	var w Where
	type key struct {
		all    bool
		tenant string
	}
	k := key{all: true}
	if tenant != nil {
		k = key{tenant: *tenant}
		w.And("tenant = ?", []byte(*tenant))
	}
	committed, err := Memoize(tx, k, func() (Counts, error) {
		return ReadCounts(ctx, tx, `SELECT tenant, name, objects, milli_cpu, mem_bytes, disk_bytes, gpus FROM counter`+w.SQL(), w.Args...)
	})
	if err != nil {
		return nil, err
	}
	all := maps.Clone(committed)
	for c, a := range tx.counted {
		if k.all || c.Tenant == k.tenant {
			all.Add(c, a, 1)
		}
	}
	return all, nil
}

// ReadCounts sums the rows of a query, which have the fields of Counter and Amount.
func ReadCounts(ctx context.Context, tx *Tx, query string, args ...any) (Counts, error) {
	all := Counts{}
	_, err := Collect(ctx, tx, func(r Scanner) (none struct{}, err error) {
		var c Counter
		var a Amount
		err = r.Scan(&c.Tenant, &c.Name, &a.Objects, &a.MilliCPU, &a.MemBytes, &a.DiskBytes, &a.GPUs)
		all.Add(c, a, 1)
		return none, err
	}, query, args...)
	return all, err
}

func (tx *Tx) writeCounters(ctx context.Context) error {
	var rows [][]any
	for _, c := range slices.SortedFunc(maps.Keys(tx.counted), func(a, b Counter) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
	}) {
		a := tx.counted[c]
		rows = append(rows, []any{[]byte(c.Tenant), c.Name, a.Objects, a.MilliCPU, a.MemBytes, a.DiskBytes, a.GPUs})
	}
	tx.counted = nil
	return tx.Accumulate(ctx, "counter", []string{"tenant", "name"}, []string{"objects", "milli_cpu", "mem_bytes", "disk_bytes", "gpus"}, rows)
}

// Accumulate inserts rows that have a table's primary key and then numbers. If a key exists, it adds the numbers
// to that row.
func (tx *Tx) Accumulate(ctx context.Context, table string, key, numbers []string, rows [][]any) error {
	if len(rows) == 0 {
		return nil
	}
	sums := make([]string, len(numbers))
	for i, name := range numbers {
		sums[i] = name + " = " + name + " + " + fmt.Sprintf(tx.d.inserted, name)
	}
	for batch := range slices.Chunk(rows, batchRows) {
		values := strings.Repeat(", ("+Placeholders(len(batch[0]))+")", len(batch))[1:]
		query := "INSERT INTO " + table + " (" + strings.Join(slices.Concat(key, numbers), ", ") + ") VALUES" + values + tx.d.upsert + strings.Join(sums, ", ")
		if _, err := tx.Exec(ctx, query, slices.Concat(batch...)...); err != nil {
			return err
		}
	}
	return nil
}
