using System.Globalization;

namespace AspireRedis.Costs;

/// <summary>What this process and the primary have used. The commands include those inside scripts.</summary>
internal sealed record Cost(double Seconds, double Bytes, double Commands, double ClientSeconds, double RedisSeconds)
{
    /// <summary>Returns the cost of each operation since an earlier reading.</summary>
    public Cost Since(Cost earlier, long operations) => new(
        (Seconds - earlier.Seconds) / operations,
        (Bytes - earlier.Bytes) / operations,
        (Commands - earlier.Commands) / operations,
        (ClientSeconds - earlier.ClientSeconds) / operations,
        (RedisSeconds - earlier.RedisSeconds) / operations);

    /// <summary>Prints a line for each figure: its name, its value and its unit.</summary>
    public void Print(string prefix)
    {
        Print("rate", 1 / Seconds, "1/s");
        Print("allocated", Bytes, "B");
        Print("commands", Commands, "1");
        Print("client", ClientSeconds * 1e6, "us");
        Print("redis", RedisSeconds * 1e6, "us");

        void Print(string name, double value, string unit)
            => Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"{prefix}.{name} {value:0.0} {unit}"));
    }
}
