// Calls each method of franz-go's client for schema registries, in a context of its own.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

const (
	money    = `{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}`
	invoice  = `{"type":"record","name":"Invoice","fields":[{"name":"total","type":"Money"}]}`
	withNote = `{"type":"record","name":"Invoice","fields":[{"name":"total","type":"Money"},{"name":"note","type":"string"}]}`
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func equal(actual, expected any) {
	if fmt.Sprint(actual) != fmt.Sprint(expected) {
		log.Panicf("got %v, expected %v", actual, expected)
	}
}

func fails(err error, code int) {
	var response *sr.ResponseError
	if !errors.As(err, &response) || response.ErrorCode != code {
		log.Panicf("got %v, expected error %d", err, code)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func main() {
	ctx := context.Background()
	urls := sr.URLs(strings.Split(os.Getenv("REGISTRY_URLS"), ",")...)
	root := must(sr.NewClient(urls))
	client := must(sr.NewClient(urls, sr.DefaultSchemaContext(".franz")))
	equal(len(must(client.SupportedTypes(ctx))), 3)

	first := must(client.CreateSchema(ctx, "money", sr.Schema{Schema: money}))
	equal([]int{first.ID, first.Version}, []int{1, 1})
	references := []sr.SchemaReference{{Name: "Money", Subject: "money", Version: 1}}
	schema := sr.Schema{Schema: invoice, References: references}
	id := must(client.RegisterSchema(ctx, "eu/invoices", schema, -1, -1))
	found := must(client.LookupSchema(ctx, "eu/invoices", schema))
	equal(found.ID, id)

	equal(slices.Contains(must(root.Contexts(ctx)), ".franz"), true)
	equal(must(client.Subjects(ctx)), []string{":.franz:eu/invoices", ":.franz:money"})
	equal(must(client.SchemaByID(ctx, id)).References, references)
	equal(must(client.SchemaByGUID(ctx, found.GUID)).Schema.Schema, invoice)
	equal(must(client.SchemaIDsByGUID(ctx, found.GUID)), []sr.ContextID{{Context: ".franz", ID: id}})
	equal(must(client.SchemaTextByID(ctx, id)), invoice)
	equal(must(client.SubjectsByID(ctx, id)), []string{":.franz:eu/invoices"})
	equal(must(client.SchemaVersionsByID(ctx, id)), []sr.SubjectVersion{{Subject: ":.franz:eu/invoices", Version: 1}})
	equal(must(client.SubjectVersions(ctx, "eu/invoices")), []int{1})
	equal(must(client.SchemaByVersion(ctx, "eu/invoices", -1)).ID, id)
	equal(must(client.SchemaTextByVersion(ctx, "money", 1)), money)
	equal(len(must(client.AllSchemas(ctx))), 2)
	equal(len(must(client.Schemas(ctx, "money"))), 1)
	equal(must(client.SchemaReferences(ctx, "money", 1))[0].ID, id)
	equal(must(client.SchemaUsagesByID(ctx, id))[0].Version, 1)

	changed := sr.Schema{Schema: withNote, References: references}
	verdict := must(client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), "eu/invoices", -1, changed))
	equal(verdict.Is, false)
	equal(strings.Contains(strings.Join(verdict.Messages, "\n"), "note"), true)
	fails(errorOf(client.CreateSchema(ctx, "eu/invoices", changed)), 40901)
	check(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatForward}, "eu/invoices")[0].Err)
	equal(client.Compatibility(ctx, "eu/invoices")[0].Level, sr.CompatForward)
	equal(must(client.CreateSchema(ctx, "eu/invoices", changed)).Version, 2)
	check(client.ResetCompatibility(ctx, "eu/invoices")[0].Err)
	equal(client.Compatibility(sr.WithParams(ctx, sr.DefaultToGlobal), "eu/invoices")[0].Level, sr.CompatBackward)

	check(client.SetMode(ctx, sr.ModeImport, "imported")[0].Err)
	equal(client.Mode(ctx, "imported")[0].Mode, sr.ModeImport)
	imported := must(client.CreateSchemaWithIDAndVersion(ctx, "imported", sr.Schema{Schema: `"long"`}, 500, 7))
	equal([]int{imported.ID, imported.Version}, []int{500, 7})
	check(client.ResetMode(ctx, "imported")[0].Err)

	fails(client.DeleteSchema(ctx, "money", 1, sr.SoftDelete), 42206)
	check(client.DeleteSchema(ctx, "eu/invoices", 2, sr.SoftDelete))
	check(client.DeleteSchema(ctx, "eu/invoices", 2, sr.HardDelete))
	for _, subject := range []string{"eu/invoices", "money", "imported"} {
		equal(len(must(client.DeleteSubject(ctx, subject, sr.SoftDelete))), 1)
		equal(len(must(client.DeleteSubject(ctx, subject, sr.HardDelete))), 1)
	}
	fails(errorOf(client.SubjectVersions(ctx, "money")), 40401)
	check(root.DeleteContext(ctx, ".franz"))
}
