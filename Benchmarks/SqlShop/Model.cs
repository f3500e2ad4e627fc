using System.ComponentModel.DataAnnotations;
using System.Text.Json;
using AspireRedis.Coordination;
using Microsoft.EntityFrameworkCore;
using Microsoft.EntityFrameworkCore.ChangeTracking;
using Wolverine.EntityFrameworkCore;

namespace SqlShop;

public sealed record PlaceOrder(
    [property: Required, StringLength(64)] string UserId,
    [property: Required, EmailAddress, StringLength(254)] string Email,
    [property: Required, Length(1, 20)] IReadOnlyList<WantedLine> Lines) : IValidatableObject
{
    public IEnumerable<ValidationResult> Validate(ValidationContext validationContext)
        => Lines.Any(line => line is null) || Lines.DistinctBy(line => line.Sku).Count() < Lines.Count
            ? [new("Each line needs a different sku.", [nameof(Lines)])] : [];
}

public sealed record WantedLine(
    [property: Required, RegularExpression("[A-Za-z0-9._-]{1,64}")] string Sku,
    [property: Range(1, 1000)] int Quantity,
    decimal? ExpectedPrice = null);

[RedisName("product")]
public sealed record Product(decimal Price, long OnHand, long Reserved = 0, long Sold = 0);

public sealed record OrderLine(string Sku, int Quantity, decimal Price);

[RedisName("order-placed")]
public sealed record OrderPlaced(Guid OrderId, string UserId, decimal Total, IReadOnlyList<OrderLine> Lines);

[RedisName("order-rejected")]
public sealed record OrderRejected(Guid OrderId);

/// <summary>One message requests the emails of a whole batch of orders, because each durable message costs several writes.</summary>
[RedisName("emails-requested")]
public sealed record EmailsRequested(IReadOnlyList<Email> Emails);

public sealed record Email(Guid OrderId, string Subject, string Body);

public sealed record Order(
    Guid Id, string Status, string UserId, string Email, IReadOnlyList<OrderLine> Lines, decimal Total, Guid? RequestHash,
    DateTimeOffset? MailedAt = null);

public sealed class ShopDb(DbContextOptions<ShopDb> options) : DbContext(options)
{
    public DbSet<Order> Orders => Set<Order>();

    protected override void OnModelCreating(ModelBuilder modelBuilder)
    {
        // Lets EF Core write an order and its events in one round trip. Only Orders publishes events.
        modelBuilder.MapWolverineEnvelopeStorage("wolverine_orders");
        var order = modelBuilder.Entity<Order>().ToTable("orders");
        order.Property(o => o.Lines).HasColumnType("jsonb").HasConversion(
            lines => JsonSerializer.Serialize(lines, JsonSerializerOptions.Web),
            json => JsonSerializer.Deserialize<OrderLine[]>(json, JsonSerializerOptions.Web)!,
            new ValueComparer<IReadOnlyList<OrderLine>>(favorStructuralComparisons: false));
        foreach (var property in order.Metadata.GetProperties())
        {
            property.SetColumnName(JsonNamingPolicy.SnakeCaseLower.ConvertName(property.Name));
        }
    }
}
