using AspireRedis.Coordination;

namespace SqlShop.Twin;

/// <inheritdoc cref="MailHandler"/>
internal sealed class TwinMailer(IRedisStore store, PickupFolder folder) : IEventHandler<EmailsRequested>
{
    public async Task HandleAsync(EmailsRequested message, EventContext context, CancellationToken cancellationToken)
    {
        var rows = await Task.WhenAll(message.Emails.Select(email => store.GetAsync<OrderRow>($"{email.OrderId:N}", cancellationToken)));
        var unmailed = rows.Select(row => row!.Order).Where(order => order.MailedAt is null);
        var (sent, failures) = await folder.SendAllAsync(message, unmailed.ToDictionary(order => order.Id, order => order.Email));
        await store.TransactAsync(tx => Task.WhenAll(sent.Select(id => MarkAsync(tx, $"{id:N}"))), TwinShop.Repeatable, cancellationToken);
        if (failures.Length > 0)
        {
            throw new AggregateException(failures);
        }
    }

    private static async Task MarkAsync(IRedisTransaction tx, string id)
    {
        var row = (await tx.GetAsync<OrderRow>(id))!;
        tx.Set(id, row with { Order = row.Order with { MailedAt = DateTimeOffset.UtcNow } });
    }
}
