using AspireRedis.Coordination;

namespace MovedApp;

#region headers
internal sealed class CallerHeaders : IHeaderSource
{
    public void AddHeaders(IDictionary<string, string> headers)
    {
        if (Caller.Current is not { } caller)
        {
            return;
        }

        headers["tenant"] = caller.Tenant;
        if (caller.User is not null)
        {
            headers["user"] = caller.User;
        }
    }
}
#endregion
