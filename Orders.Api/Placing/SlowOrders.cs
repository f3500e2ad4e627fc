namespace AspireRedis.Orders.Placing;

/// <summary>Counts the orders that run without a permit of the <see cref="OrderLimiter"/>. Safe for concurrent use.</summary>
/// <param name="maxCount">
/// The maximum number. Under overload, all orders are slow, so it must be small. One product may use a quarter of it.
/// </param>
internal sealed class SlowOrders(int maxCount)
{
    private readonly int _maxPerProduct = Math.Max(1, maxCount / 4);
    private readonly Lock _lock = new();
    private readonly Dictionary<string, int> _byProduct = [];
    private int _count;

    /// <summary>Returns true if an order for one of the products is slow at the moment.</summary>
    public bool Contains(string[] skus)
    {
        lock (_lock)
        {
            return skus.Any(_byProduct.ContainsKey);
        }
    }

    public bool TryAdd(string[] skus)
    {
        lock (_lock)
        {
            if (_count >= maxCount || skus.Any(sku => _byProduct.GetValueOrDefault(sku) >= _maxPerProduct))
            {
                return false;
            }
            _count++;
            foreach (var sku in skus)
            {
                _byProduct[sku] = _byProduct.GetValueOrDefault(sku) + 1;
            }
            return true;
        }
    }

    public void Remove(string[] skus)
    {
        lock (_lock)
        {
            _count--;
            foreach (var sku in skus)
            {
                _byProduct[sku]--;
                if (_byProduct[sku] == 0)
                {
                    _byProduct.Remove(sku);
                }
            }
        }
    }
}
