using System.Globalization;
using AspireRedis.Chaos.Checking;
using AspireRedis.Harness;

namespace AspireRedis.Chaos.Load;

/// <summary>
/// Provides the products for a run. A "shelf" is a set of products that are on sale at the same time. There is one shelf before the first
/// fault, and a new one for each fault. During every fault, some products therefore sell out, while others do not.
/// </summary>
/// <param name="shelves">The number of shelves.</param>
/// <param name="rate">The number of customers per second. At higher rates, each shelf has more products.</param>
/// <param name="interval">
/// The minimum time for which a shelf is on sale. The initial stock is proportional to this time, so that products sell out towards the
/// end.
/// </param>
internal sealed class Assortment(int shelves, int rate, TimeSpan interval = default)
{
    // The price of two items exceeds the payment gateway's limit of 10,000.
    private const decimal DearPrice = 6000;

    private const int Scarce = 30;
    private const int Dear = 60;
    private const int Ample = 10_000;

    // The time in which the scarce products sell out with the default stock.
    private static readonly TimeSpan s_usual = TimeSpan.FromSeconds(4);

    // The shop processes orders for the same product one at a time, so higher rates need more products.
    private readonly int _copies = Copies(rate);

    private volatile int _shelf;

    /// <summary>Gets the initial stock by SKU.</summary>
    public IReadOnlyDictionary<string, int> Initial { get; } = Enumerable.Range(0, shelves * Copies(rate))
        .SelectMany(i => new[]
        {
            (Sku(i, "scarce"), Scarce * Times(interval)), (Sku(i, "dear"), Dear * Times(interval)), (Sku(i, "ample"), Ample),
        })
        .ToDictionary();

    /// <summary>Creates all products in Inventory.Api.</summary>
    public async Task PutAsync(HttpClient inventory, CancellationToken cancellationToken)
    {
        foreach (var (sku, stock) in Initial)
        {
            cancellationToken.ThrowIfCancellationRequested();
            await inventory.PutProductAsync(sku, stock, sku.EndsWith("dear", StringComparison.Ordinal) ? DearPrice : 49.90m);
        }
    }

    /// <summary>Selects the shelf that customers buy from.</summary>
    public void Show(int shelf) => _shelf = shelf;

    /// <summary>Returns a random purchase. Some purchases exceed the payment limit, and some contain two products.</summary>
    public (IReadOnlyList<Line> Lines, bool Payable) Choose(Random random)
    {
        var shelf = (_shelf * _copies) + random.Next(_copies);
        return random.Next(10) switch
        {
            0 => ([new Line(Sku(shelf, "dear"), 2)], false),
            1 => ([new Line(Sku(shelf, "dear"), 1)], true),
            2 or 3 => ([new Line(Sku(shelf, "scarce"), 1)], true),
            // Lists the products in the reverse order, to test that two orders for the same products cannot cause a deadlock.
            4 => ([new Line(Sku(shelf, "scarce"), 1), new Line(Sku(shelf, "ample"), 2)], true),
            _ => ([new Line(Sku(shelf, "ample"), random.Next(1, 4))], true),
        };
    }

    private static int Times(TimeSpan interval) => Math.Max(1, (int)(interval / s_usual));

    private static int Copies(int rate) => Math.Max(1, rate / Customers.DefaultRate);

    private static string Sku(int shelf, string what) => string.Create(CultureInfo.InvariantCulture, $"shelf{shelf}-{what}");
}
