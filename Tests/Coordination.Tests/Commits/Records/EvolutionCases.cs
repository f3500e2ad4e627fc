using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using Colour = AspireRedis.Coordination.Tests.Support.GeneratedType.Colour;
using MoreColours = AspireRedis.Coordination.Tests.Support.GeneratedType.MoreColours;

namespace AspireRedis.Coordination.Tests.Commits.Records;

/// <summary>Generates record types and changes to them, and lets an old and a new instance write in turns.</summary>
public abstract class EvolutionCases : TestHosts
{
    private static readonly JsonSerializerOptions s_json = new() { Converters = { new JsonStringEnumConverter() } };

    private static readonly Type[] s_types =
    [
        typeof(int), typeof(long), typeof(float), typeof(double), typeof(decimal), typeof(string), typeof(bool), typeof(int?),
        typeof(Colour), typeof(decimal[]), typeof(double[]),
    ];

    private enum Change
    {
        Add,
        Remove,
        Rename,
        Retype,
        RetypeNumber,
        AddEnumMember,
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Old_and_new_versions_write_the_same_records_without_corrupting_values(int seed)
    {
        var random = new Random(seed);
        var oldRelease = GeneratedType.NewRelease();
        var newRelease = GeneratedType.NewRelease();
        var upgrades = Enumerable.Range(0, 72).Select(number =>
        {
            var change = (Change)(number % 6);
            var before = Enumerable.Range(0, random.Next(2, 5)).Select(id => NewField(random, id)).ToList();
            var after = Apply(random, change, before);
            var old = GeneratedType.Emit(oldRelease, $"Type{number}", before);
            var current = GeneratedType.Emit(newRelease, $"Type{number}", after);
            return new Upgrade($"type{number}", change, old, current, HasUpcast: number >= 54);
        }).ToList();
        var oldStore = await StoreAsync();
        var newStore = await StoreAsync(redis => upgrades.FindAll(upgrade => upgrade.HasUpcast)
            .ForEach(upgrade => upgrade.New.DeclareUpcast(redis, upgrade.Old, upgrade.Upcast)));

        await Task.WhenAll(upgrades.SelectMany(upgrade => new[] { true, false }.Select(
            startsOld => WriteInTurnsAsync(new Random(random.Next()), upgrade, startsOld, oldStore, newStore))));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Old_code_never_loses_nested_record_properties_that_it_does_not_know(int seed)
    {
        var random = new Random(seed);
        var old = await StoreAsync(redis => redis.Record<Person<Address>>(record => record.Name("person")));
        var current = await StoreAsync(redis => redis.Record<Person<AddressWithZip>>(record => record.Name("person")));
        for (var step = 0; step < 100; step++)
        {
            // With only three cities, some addresses differ only in the zip code, which old code cannot see.
            var addresses = Enumerable.Range(0, 5).Select(i => new AddressWithZip($"city{random.Next(3)}", $"zip{i}")).ToArray();
            var before = new Person<AddressWithZip>(
                Age: 1, addresses[0], [addresses[1], addresses[2]], new() { ["a"] = addresses[3], ["b"] = addresses[4] });
            await current.WriteAsync(tx => tx.Set("ann", before));
            var edit = random.Next(8);

            var failure = await Record.ExceptionAsync(() => old.TransactAsync(async tx =>
            {
                var person = await tx.GetAsync<Person<Address>>("ann");
                tx.Set("ann", Edit(person!, edit) with { Age = 2 });
            }));

            var known = ToJson(before).Deserialize<Person<Address>>()!;
            var isUnchanged = JsonNode.DeepEquals(ToJson(known), ToJson(Edit(known, edit)));
            Assert.Equal(isUnchanged ? null : typeof(InvalidDataException), failure?.GetType());
            var expected = before with { Age = isUnchanged ? 2 : 1 };
            var actual = await current.GetAsync<Person<AddressWithZip>>("ann");
            Assert.Equal(JsonSerializer.Serialize(expected), JsonSerializer.Serialize(actual));
        }
    }

    private static Person<Address> Edit(Person<Address> person, int edit) => edit switch
    {
        0 => person with { Home = new Address("Paris") },
        1 => person with { Home = null },
        2 => person with { Earlier = [person.Earlier[1], person.Earlier[0]] },
        3 => person with { Earlier = [new Address("city0"), .. person.Earlier] },
        4 => person with { Earlier = [person.Earlier[1]] },
        5 => person with { Named = new() { ["a"] = person.Named["b"], ["b"] = person.Named["a"] } },
        6 => person with { Named = new() { ["a"] = person.Named["a"] } },
        _ => person,
    };

    private static GeneratedField NewField(Random random, int id)
        => new(id, $"field{id}", s_types[random.Next(s_types.Length)], HasDefault: random.Next(2) == 0);

    /// <summary>Returns the fields of the new release. Some changes first give the old release a suitable field.</summary>
    private static List<GeneratedField> Apply(Random random, Change change, List<GeneratedField> before)
    {
        Type[] numbers = [typeof(long), typeof(float), typeof(double), typeof(decimal)];
        random.Shuffle(numbers);
        var first = before[0];
        switch (change)
        {
            case Change.Add:
                return [.. before, NewField(random, before.Count)];
            case Change.Remove:
                return before[1..];
            case Change.Rename:
                return [first with { Name = "renamed" }, .. before[1..]];
            case Change.Retype:
                return [NewField(random, first.Id), .. before[1..]];
            case Change.RetypeNumber:
                var isArray = random.Next(3) == 0;
                before[0] = first with { Type = isArray ? numbers[0].MakeArrayType() : numbers[0] };
                return [first with { Type = isArray ? numbers[1].MakeArrayType() : numbers[1] }, .. before[1..]];
            default:
                before[0] = first with { Type = typeof(Colour) };
                return [first with { Type = typeof(MoreColours) }, .. before[1..]];
        }
    }

    private static object? NewValue(Random random, Type type)
    {
        if (type.GetElementType() is { } itemType)
        {
            var items = Array.CreateInstance(itemType, random.Next(3));
            for (var i = 0; i < items.Length; i++)
            {
                items.SetValue(NewValue(random, itemType), i);
            }
            return items;
        }
        if (type.IsEnum)
        {
            return Enum.ToObject(type, random.Next(Enum.GetValues(type).Length));
        }
        return Type.GetTypeCode(type) switch
        {
            TypeCode.Int32 => random.Next(100, 1000),
            TypeCode.Int64 => random.NextInt64(),
            TypeCode.Single => random.NextSingle(),
            TypeCode.Double => random.NextDouble(),
            TypeCode.Decimal => random.Next(1, 1000) / 7m,
            TypeCode.Boolean => random.Next(2) == 0,
            TypeCode.String => $"é\"\n{random.Next()}",
            _ => random.Next(2) == 0 ? null : (object)random.Next(100, 1000),
        };
    }

    private static JsonNode? ToJson(object? value) => JsonNode.Parse(JsonSerializer.Serialize(value, s_json));

    private static void AssertSame(Upgrade upgrade, JsonNode? expected, JsonNode? actual)
        => Assert.True(JsonNode.DeepEquals(expected, actual), $"{upgrade}: {expected?.ToJsonString()} became {actual?.ToJsonString()}.");

    /// <summary>
    /// Lets the old and the new release change one record alternately. The dictionary <c>model</c> tracks the expected
    /// name and value of each field.
    /// </summary>
    private async Task WriteInTurnsAsync(Random random, Upgrade upgrade, bool startsOld, IRedisStore oldStore, IRedisStore newStore)
    {
        var id = $"{startsOld}";
        var model = new Dictionary<int, (string Name, JsonNode? Value)>();
        var hasOnlyFirstWriter = true;
        for (var step = 0; step < 8; step++)
        {
            var isOld = startsOld == (step % 2 == 0);
            var type = isOld ? upgrade.Old : upgrade.New;
            var reads = step > 0 && random.Next(3) > 0;
            var changed = reads ? [type.Fields[random.Next(type.Fields.Count)]] : type.Fields;
            var values = changed.ToDictionary(field => field, field => NewValue(random, field.Type));
            try
            {
                var written = await (isOld ? oldStore : newStore).TransactAsync(async tx =>
                {
                    var record = reads ? (await type.GetAsync(tx, id))! : type.Create();
                    foreach (var field in reads ? type.Fields : [])
                    {
                        CheckRead(upgrade, model, field, ToJson(type.ValueOf(record, field)), isUpcast: upgrade.HasUpcast && !isOld);
                    }
                    values.ToList().ForEach(value => type.SetValue(record, value.Key, value.Value));
                    type.Set(tx, id, record);
                    return record;
                });
                if (upgrade.HasUpcast)
                {
                    Assert.True(!isOld || (startsOld && hasOnlyFirstWriter), $"{upgrade}: old code has overwritten a newer version.");
                    model.Clear();
                }
                type.Fields.ToList().ForEach(field => model[field.Id] = (field.Name, ToJson(type.ValueOf(written, field))));
                hasOnlyFirstWriter &= isOld == startsOld;
            }
            catch (InvalidDataException e)
            {
                var isOwnRecord = hasOnlyFirstWriter && isOld == startsOld;
                Assert.False(isOwnRecord || upgrade.IsReadableBy(isOld), $"{upgrade}: {e.Message}");
            }

            // If reading the record throws, a lost value would go unnoticed, so check the stored JSON too.
            var key = $"{upgrade.Name}:{{default}}:{id}";
            var stored = StoredRecord.Parse(key, (await Get<DeploymentRoot>().Backend.Storage.ReadAsync(key, default)).Value)!;
            var expected = new JsonObject(model.Values.Select(field => KeyValuePair.Create(field.Name, field.Value?.DeepClone())));
            AssertSame(upgrade, expected, JsonNode.Parse(stored.Json.Span));
        }
    }

    private static void CheckRead(
        Upgrade upgrade, Dictionary<int, (string Name, JsonNode? Value)> model, GeneratedField field, JsonNode? read, bool isUpcast)
    {
        if (isUpcast && upgrade.SourceOf(field) is null)
        {
            return;
        }
        if (model.TryGetValue(field.Id, out var known))
        {
            AssertSame(upgrade, known.Value, read);
            return;
        }
        Assert.True(field.HasDefault, $"{upgrade}: {field} was invented.");
    }

    public sealed record Address(string City);

    public sealed record AddressWithZip(string City, string? Zip = null);

    public sealed record Person<T>(int Age, T? Home, List<T> Earlier, Dictionary<string, T> Named)
        where T : class;

    private sealed record Upgrade(string Name, Change Change, GeneratedType Old, GeneratedType New, bool HasUpcast)
    {
        /// <summary>Returns whether, according to the documentation, an instance can change every record.</summary>
        public bool IsReadableBy(bool isOld)
        {
            if (HasUpcast)
            {
                return !isOld;
            }
            return Change switch
            {
                Change.Add => isOld || New.Fields[^1].HasDefault,
                Change.AddEnumMember => !isOld,
                _ => false,
            };
        }

        /// <summary>Returns the old field that the upcast copies to a new one; null if the upcast leaves the new one empty.</summary>
        public GeneratedField? SourceOf(GeneratedField field)
            => Old.Fields.FirstOrDefault(old => old.Id == field.Id && old.Type == field.Type);

        public object Upcast(object old)
        {
            var record = New.Create();
            foreach (var field in New.Fields)
            {
                if (SourceOf(field) is { } source)
                {
                    New.SetValue(record, field, Old.ValueOf(old, source));
                }
            }
            return record;
        }

        public override string ToString() => $"{Name} ({Change} from {Old.Fields[0]} to {New.Fields[0]}, upcast: {HasUpcast})";
    }
}
