namespace AspireRedis.Analyzers.Tests;

/// <summary>Tests which classes of a hierarchy or a union get which name.</summary>
[Trait("Speed", "Fast")]
public sealed class HierarchyTests
{
    private const string Shapes = "closed record Shape; record BigCircle : Shape; closed record Polygon : Shape; record Square : Polygon;";
    private const string Inferred = "[JsonPolymorphic(InferClosedTypePolymorphism = true)] " + Shapes;
    private const string Declared = """[JsonDerivedType(typeof(Cat), "c")] abstract record Pet; record Cat : Pet;""";
    private const string Union = "union Pay(Card, Coin?, string, Inner); union Inner(GiftCode, Card[]); record Card; enum Coin; record GiftCode;";

    [Theory]
    [InlineData("tx.Publish(new Cat());", Declared, "Pet=pet")]
    [InlineData("tx.Broadcast(new Cat());", Declared, "Cat=cat")]
    [InlineData("tx.Set(null, new Cat());", "[JsonDerivedType(typeof(Cat))] interface IPet; record Cat : IPet;", "IPet=i-pet")]
    [InlineData("tx.Publish(new Cat());", "record Pet; record Cat : Pet;", "Cat=cat")]
    [InlineData("IEvent e = null; tx.Publish(e);", "interface IEvent; abstract record Base : IEvent; record Sold : Base;", "Sold=sold")]
    [InlineData("Shape e = null; tx.Publish(e);", Shapes, "BigCircle=big-circle Square=square")]
    [InlineData("tx.Publish(new Square());", Shapes, "Square=square")]
    [InlineData("tx.Publish(new Square());", "[RedisName(\"s\")] " + Shapes, "Shape=s BigCircle=big-circle Square=square")]
    [InlineData("tx.Publish(new Square());", Inferred, "Shape=shape BigCircle=BigCircle Square=Square")]
    [InlineData("options.SerializerOptions.InferClosedTypePolymorphism = true; tx.Publish(new Square());", Shapes, "Shape=shape BigCircle=BigCircle Square=Square")]
    [InlineData("tx.Delete<Plan>(null);", Shapes + "record Plan(List<Shape[]> All);", "BigCircle=big-circle Square=square Plan=plan")]
    [InlineData("tx.Broadcast(new Plan(null));", Inferred + "record Plan(Shape One);", "BigCircle=BigCircle Square=Square Plan=plan")]
    [InlineData("tx.Delete<Plan>(null);", Shapes + "record Plan([property: JsonIgnore] Shape One) { public Shape Two => One; }", "Plan=plan")]
    [InlineData("tx.Delete<Order>(null);", Union + "record Order(Pay? Pay);", "Card=card Coin=coin GiftCode=gift-code Order=order")]
    [InlineData("Any e = default; await tx.AppendAsync<Tab>(null, e);", "union Any(Paid, Cat); record Paid; record Tab;" + Declared, "Paid=paid Tab=tab Pet=pet")]
    [InlineData("redis.Record<Tab>(row => row.Projects<Tab>(null, tab => tab.On<Any>(null)));", "union Any(Paid, Shape); record Paid; record Tab;" + Shapes, "Paid=paid Tab=tab BigCircle=big-circle Square=square")]
    public async Task Fix_gives_the_names_that_0_3_0_has_stored(string statements, string types, string expected)
        => Assert.Equal(expected, await TestSolution.NamesAfterFixAsync(statements, types));

    [Fact]
    public async Task Closed_base_that_0_3_0_did_not_store_is_reported_but_never_named()
    {
        using var solution = new TestSolution().Add("App", TestSolution.Program("tx.Delete<Shape>(null);"), Shapes);

        await solution.FixAsync();

        Assert.Equal("BigCircle=big-circle Square=square", await solution.NamesAsync());
        Assert.Contains("add [RedisName(\"shape\")] to it. Data under their own names", Assert.Single(await solution.WarningsAsync()));
    }

    [Fact]
    public async Task Name_is_left_to_the_author_if_an_option_that_changes_it_may_apply()
    {
        using var solution = new TestSolution()
            .Add("App", TestSolution.Program("tx.Publish(new Square()); tx.Publish(new Sold());"), Shapes + "record Sold;")
            .Add("Host", "class Host { object _json = new System.Text.Json.JsonSerializerOptions { InferClosedTypePolymorphism = true }; }");

        await solution.FixAsync();

        Assert.Equal("Sold=sold", await solution.NamesAsync());
        Assert.Matches("with InferClosedTypePolymorphism, its name is \"Square\".* Otherwise, .*\"square\"", Assert.Single(await solution.WarningsAsync()));
    }

    [Fact]
    public async Task Class_that_0_3_0_has_stored_under_two_names_gets_neither()
    {
        using var solution = new TestSolution().Add("App", TestSolution.Program("tx.Publish(new Square()); tx.Broadcast(new Square());"), Inferred);

        await solution.FixAsync();

        Assert.Equal("Shape=shape BigCircle=BigCircle", await solution.NamesAsync());
    }
}
